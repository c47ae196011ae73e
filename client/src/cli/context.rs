//! What the global arguments mean: a client, how to read, in whose name.

use super::args::{Format, Global};
use super::expect::stale;
use super::report::{Failure, accepted};
use super::resolve::Text;
use crate::client::Client;
use crate::code::Code;
use crate::moment::Moment;
use crate::profile::{Profile, ProfileError};
use crate::read::Read;
use crate::session::Session;
use parking_lot::{Mutex, MutexGuard};
use serde_json::Value;
use std::io::{IsTerminal, Write};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use zyflow_crypto::holder_in;
use zyflow_machine::command::Body;
use zyflow_machine::id::{RecordId, Revision};
use zyflow_machine::outcome::Outcome;

/// How long the renewal of a certificate may hold up a command: once a day at most.
const RENEWAL_DEADLINE: Duration = Duration::from_secs(1);

/// What the global arguments mean.
#[derive(Debug)]
pub struct Context {
    pub(super) global: Global,
    /// The revision that `--at` means; see [`Context::pin`].
    pub(super) at: Option<Revision>,
    /// The text that was read last, so that one command doesn't ask for it twice.
    text: Mutex<Option<Text>>,
    /// Opened already, for what will be proposed.
    session: Mutex<Option<Arc<Session>>>,
    /// Where a node runs the command for somebody else: their connection, which stands in for a profile.
    hosted: Option<Client>,
}

impl Context {
    /// Of these arguments. Reads nothing yet.
    #[must_use]
    pub fn new(global: Global) -> Self {
        let at = match &global.at {
            Some(Moment::Revision(revision)) => Some(*revision),
            Some(Moment::Time(_) | Moment::Point(_)) | None => None,
        };
        Self { global, at, text: Mutex::default(), session: Mutex::default(), hosted: None }
    }

    /// For a command that a node runs for somebody else.
    pub(super) fn hosted(global: Global, client: Client) -> Self {
        Self { hosted: Some(client), ..Self::new(global) }
    }

    /// For one more command of the same caller, whose result a program reads.
    pub(super) fn for_program(&self) -> Self {
        let global = Global { output: Format::Json, at: None, yes: false, ..self.global.clone() };
        Self { hosted: self.hosted.clone(), ..Self::new(global) }
    }

    /// Asks the cluster which revision `--at` means, where it is a time or a rollback point: all reads of a command see that one.
    pub(super) async fn pin(&mut self) -> Result<(), Failure> {
        if let (None, Some(moment)) = (self.at, self.global.at.clone()) {
            self.at = Some(self.client()?.pin(self.read(), moment).await?);
        }
        Ok(())
    }

    /// The same for another cluster, or as somebody else.
    pub(super) fn elsewhere(&self, profile: PathBuf, within: Duration) -> Self {
        let global = Global { profile: Some(profile), node: None, at: None, timeout: within, ..self.global.clone() };
        Self::new(global)
    }

    pub(super) fn newest_text(&self) -> MutexGuard<'_, Option<Text>> {
        self.text.lock()
    }

    pub(super) fn within(&self) -> Duration {
        self.global.timeout
    }

    /// Whether people read the result, and not programs.
    pub(super) fn is_for_people(&self) -> bool {
        self.global.output == Format::Table
    }

    pub(super) fn read(&self) -> Read {
        Read { consistency: self.global.consistency, at: self.at, within: self.within() }
    }

    /// How the current state is read before it is changed: the newest, whatever `--at` says.
    pub(super) fn read_now(&self) -> Read {
        Read { at: None, ..self.read() }
    }

    /// The path of `--profile`, or else the default one, for a command that stores keys.
    pub(super) fn profile_path(&self) -> Result<PathBuf, Failure> {
        Ok(self.global.profile.clone().map_or_else(Profile::try_default_path, Ok)?)
    }

    pub(super) fn profile(&self) -> Result<Profile, Failure> {
        if self.hosted.is_some() {
            // A profile on the node's machine is somebody else's.
            return Err(Failure::new(Code::Usage, "this needs a profile: run it with `zyflow` on your own machine"));
        }
        let usual = Profile::default_path();
        let path = self.global.profile.as_ref().unwrap_or(&usual);
        if self.global.profile.is_none() && !path.exists() {
            return Err(crate::ClientError::from(ProfileError::None(usual)).into());
        }
        Profile::load(path).map_err(|error| crate::ClientError::from(error).into())
    }

    /// A client that asks the node of `--node` first.
    pub(super) fn client(&self) -> Result<Client, Failure> {
        if let Some(client) = &self.hosted {
            return Ok(client.clone());
        }
        let client = Client::new(&self.profile()?)?;
        client.prefer(self.node()?.unwrap_or(0))?;
        Ok(client)
    }

    /// The endpoint of `--node`, counted from 0.
    pub(super) fn node(&self) -> Result<Option<usize>, Failure> {
        match self.global.node {
            Some(0) => Err(Failure::new(Code::Usage, "--node counts from 1: the first endpoint of the profile is 1")),
            number => Ok(number.map(|number| number - 1)),
        }
    }

    /// In whose name changes are made: nodes put the name in the certificate beside another one.
    pub(super) fn author(&self) -> String {
        let certificate = || holder_in(&self.profile().ok()?.cert).ok().map(|holder| holder.name);
        let user = || std::env::var("USER").ok().filter(|user| !user.is_empty());
        self.global.author.clone().or_else(certificate).or_else(user).unwrap_or_else(|| "zyflow".to_owned())
    }

    /// A client for a command that will propose something: the session for that opens while the state is looked at.
    pub(super) fn proposer(&self) -> Result<Client, Failure> {
        if self.global.at.is_some() {
            let message = "the past can't be changed, so nothing was done: leave out --at, or restore an earlier state with `zyflow rollback`";
            return Err(Failure::new(Code::Usage, message));
        }
        let client = self.client()?;
        let session = Arc::new(Session::new(client.clone(), self.author(), 0));
        let (opening, end) = (Arc::clone(&session), Instant::now() + self.within());
        // Whoever proposes in it says why it can't be opened.
        tokio::spawn(async move { drop(opening.open(end).await) });
        *self.session.lock() = Some(session);
        Ok(client)
    }

    /// Closes the session that was opened for nothing.
    pub(super) async fn tidy_up(&self) {
        let unused = self.session.lock().take();
        if let Some(session) = unused {
            session.end_unused().await;
        }
    }

    /// Has the certificate of the profile renewed if it is over. `Some` = nobody did it, which is why a command fails that needs it.
    pub(super) async fn renew_ended_certificate(&self) -> Option<Failure> {
        // A command that needs the profile says what is wrong with it.
        let profile = self.profile().ok()?;
        let error = crate::renewal::renew_ended(&profile, RENEWAL_DEADLINE).await.err()?;
        let message = format!(
            "your certificate {} has expired by this machine's clock, and couldn't be renewed ({error}); ask an administrator for a new link \
             from `zyflow invite`",
            profile.cert.display()
        );
        Some(Failure::new(Code::Certificate, message))
    }

    /// Has the certificate of the profile renewed, if it is time. Where that can't be, `zyflow doctor` tells.
    pub(super) async fn renew_certificate(&self) {
        let Ok(profile) = self.profile() else { return };
        if crate::renewal::is_due(&profile)
            && let Ok(client) = self.client()
        {
            // A courtesy: the command has done its work.
            let renewing = crate::renewal::renew(&client, &profile, RENEWAL_DEADLINE);
            let _ = tokio::time::timeout(RENEWAL_DEADLINE, renewing).await;
        }
    }

    /// Proposes one command in a session of its own; a failure names `what`.
    pub(super) async fn propose(
        &self,
        client: &Client,
        body: Body,
        what: &str,
    ) -> Result<(Revision, Vec<RecordId>), Failure> {
        let early = self.session.lock().take();
        let session = early.unwrap_or_else(|| Arc::new(Session::new(client.clone(), self.author(), 0)));
        let outcome = session.propose_last(body, self.within()).await?;
        match outcome {
            Outcome::Stale { revision, fields } => Err(stale(self, client, revision, &fields, what).await),
            Outcome::Accepted { .. } | Outcome::Rejected(_) | Outcome::Duplicate(_) => accepted(outcome, what),
        }
    }

    /// Says something about a result that isn't part of it: in the answer where people read that, else on standard error.
    pub(super) fn note(&self, item: &mut Value, text: &str) {
        if self.is_for_people() || self.hosted.is_some() {
            item["note"] = text.into();
        } else {
            // The result counts: a closed stderr changes nothing.
            let _ = writeln!(std::io::stderr(), "{text}");
        }
    }

    /// Tells people on standard error what an empty table or a bare list means.
    pub(super) fn remark(&self, text: &str) {
        if self.is_for_people() {
            // A courtesy: a closed stderr changes nothing.
            let _ = writeln!(std::io::stderr(), "{text}");
        }
    }

    /// Makes sure that a deletion is meant: by `--yes`, or by asking, where somebody can answer.
    pub(super) fn confirm(&self, question: &str) -> Result<(), Failure> {
        if self.global.yes {
            return Ok(());
        }
        let refused = |reason: &str| Err(Failure::new(Code::Usage, format!("{question} {reason}")));
        if self.hosted.is_some() || !(std::io::stdin().is_terminal() && std::io::stderr().is_terminal()) {
            return refused("Nothing was done, because there is no terminal to ask this at: confirm it with --yes");
        }
        let failed = |error: std::io::Error| {
            Failure::new(Code::File, format!("the answer can't be read from the terminal: {error}"))
        };
        write!(std::io::stderr(), "{question} [y/N] ").map_err(failed)?;
        let mut answer = String::new();
        std::io::stdin().read_line(&mut answer).map_err(failed)?;
        if matches!(answer.trim(), "y" | "Y" | "yes") { Ok(()) } else { refused("Nothing was done.") }
    }
}
