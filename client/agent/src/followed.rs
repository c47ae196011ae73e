//! A project as it is now, in the memory of any program: what an agent knows of it.

use tokio::runtime::Handle as Runtime;
use tokio::sync::watch;
use zyflow_machine::id::Revision;
use zyflow_sdk::Profile;

use super::follow::{Following, Standing};
use super::{Client, ClientError, Way};

/// Kept like the cluster as long as this is there. Needs a runtime around it.
pub struct Followed {
    following: Following,
    _way: watch::Sender<Way>,
}

impl Followed {
    /// Begins to follow the project of this name.
    ///
    /// # Errors
    /// The certificates of the profile can't be used.
    pub fn begin(profile: &Profile, project: &str) -> Result<Self, ClientError> {
        let (way, clients) = watch::channel(Ok(Client::resting(profile)?));
        Ok(Self { following: Following::begin(project, None, clients, &Runtime::current()), _way: way })
    }

    /// The revision that this is the state of, as it moves; 0 = nothing is here yet.
    #[must_use]
    pub fn applied(&self) -> watch::Receiver<Revision> {
        self.following.link.mirror.applied()
    }

    /// How the connection stands.
    #[must_use]
    pub fn standing(&self) -> watch::Receiver<Standing> {
        self.following.link.standing()
    }

    /// Asks to be told, by [`Followed::applied`], as soon as everything up to this revision is here.
    pub fn reach(&self, revision: Revision) {
        self.following.link.reach(revision);
    }

    /// The text of the change at a path; `None` = there is none.
    #[must_use]
    pub fn text(&self, path: &str) -> Option<String> {
        let (_, change, is_deleted) =
            self.following.link.mirror.paths().into_iter().find(|(found, ..)| found == path)?;
        let (document, _) = self.following.link.mirror.document(change).filter(|_| !is_deleted)?;
        let mut text = String::new();
        document.blocks.iter().for_each(|known| known.block.print_into(&mut text));
        Some(text)
    }
}
