//! The kinds of stored rows, and the kinds of records that events report.

use serde::{Deserialize, Serialize};

/// Declares both enums from one list. [`Kind`] is a released type and can't grow.
macro_rules! kinds {
    ($($(#[$doc:meta])* $name:ident = $code:literal, $noun:literal;)*) => {
        /// The kinds of records that events report.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        pub enum Kind { $($(#[$doc])* $name,)* }

        /// The kinds of stored rows.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        pub enum RowKind {
            $($(#[$doc])* $name,)*
            /// Further data of another record. Since level 5.
            Attachment,
        }

        kinds!(Kind, 9: $($name = $code, $noun;)*);
        kinds!(RowKind, 10: $($name = $code, $noun;)* Attachment = 10, "attachment";);
    };
    ($enum:ident, $count:literal: $($name:ident = $code:literal, $noun:literal;)*) => {
        impl $enum {
            /// All kinds.
            pub const ALL: [Self; $count] = [$(Self::$name),*];

            /// The number that is stored.
            #[must_use]
            pub fn code(self) -> u8 {
                match self { $(Self::$name => $code,)* }
            }

            /// The kind with this stored number.
            #[must_use]
            pub fn from_code(code: u8) -> Option<Self> {
                Self::ALL.into_iter().find(|kind| kind.code() == code)
            }

            /// The kind's name in messages.
            #[must_use]
            pub fn noun(self) -> &'static str {
                match self { $(Self::$name => $noun,)* }
            }
        }
    };
}

kinds! {
    /// A named set of changes that checkouts are bound to.
    Project = 1, "project";
    /// One `tasks.md`.
    Change = 2, "change";
    /// A heading, a task, a paragraph or a blank line of a change.
    Block = 3, "block";
    /// Two concurrent values of one field.
    Conflict = 4, "conflict";
    /// A comment on a task.
    Comment = 5, "comment";
    /// A named revision.
    Point = 6, "rollback point";
    /// How much history is kept: one record for the whole cluster.
    Retention = 7, "retention";
    /// The revisions that a restore from a backup has undone.
    Restore = 8, "restore";
    /// A user or a group, with permissions. Since level 3.
    Principal = 9, "principal";
}
