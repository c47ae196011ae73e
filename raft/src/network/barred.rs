//! Nodes whose certificates were taken back by their names, as those of people are: also of a node that never joined, so that no list of members
//! knows of it.

use std::collections::BTreeMap;
use std::fmt;

use parking_lot::Mutex;
use zyflow_machine::id::Revision;
use zyflow_storage::tables::Tables;
use zyflow_storage::types::NodeId;

/// Asks the replicated rights, and remembers until anybody's change.
pub(crate) struct Barred {
    /// `None` = nobody is barred.
    tables: Option<Tables>,
    kept: Mutex<(Revision, BTreeMap<NodeId, bool>)>,
}

impl Barred {
    pub(crate) fn by(tables: Tables) -> Self {
        Self { tables: Some(tables), kept: Mutex::default() }
    }

    #[cfg(test)]
    pub(crate) fn nobody() -> Self {
        Self { tables: None, kept: Mutex::default() }
    }

    pub(crate) fn has(&self, node: NodeId) -> bool {
        let Some(tables) = &self.tables else { return false };
        let now = *tables.rights().borrow();
        let mut kept = self.kept.lock();
        if kept.0 != now {
            *kept = (now, BTreeMap::new());
        }
        *kept.1.entry(node).or_insert_with(|| {
            let known = tables.view(None).and_then(|view| view.principal(&format!("node-{node}")));
            // Tables that can't be read stop the node by themselves.
            known.is_ok_and(|known| known.is_some_and(|(_, principal)| principal.is_removed))
        })
    }
}

impl fmt::Debug for Barred {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Barred")
    }
}
