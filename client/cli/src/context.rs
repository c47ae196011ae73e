//! Turns the global options into a client, read settings and an author.

use std::io::{IsTerminal, Write};
use std::path::PathBuf;
use std::sync::OnceLock;
use std::time::Duration;

use serde_json::Value;
use zyflow_commands::options::{Format, Global};
use zyflow_crypto::holder_in;
use zyflow_machine::command::Body;
use zyflow_machine::id::{RecordId, Revision};
use zyflow_ops::{Caller, Result, Worker, Workspace};
use zyflow_sdk::moment::Moment;
use zyflow_sdk::profile::{Profile, ProfileError};
use zyflow_sdk::read::Read;
use zyflow_sdk::{Client, Code, Failure};

/// How long the renewal of a certificate may hold up a command: once a day at most.
const RENEWAL_DEADLINE: Duration = Duration::from_secs(1);

/// What the global arguments mean.
#[derive(Debug)]
pub struct Context {
    pub(super) global: Global,
    /// The revision that `--at` means; see [`Context::pin`].
    pub(super) at: Option<Revision>,
    /// The first client of the command, whose connection the upkeep of the profile reuses.
    used: OnceLock<Client>,
}

impl Context {
    /// Of these arguments. Reads nothing yet.
    #[must_use]
    pub fn new(global: Global) -> Self {
        let at = match &global.at {
            Some(Moment::Revision(revision)) => Some(*revision),
            Some(Moment::Time(_) | Moment::Point(_)) | None => None,
        };
        Self { global, at, used: OnceLock::new() }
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
        let usual = Profile::default_path();
        let path = self.global.profile.as_ref().unwrap_or(&usual);
        if self.global.profile.is_none() && !path.exists() {
            return Err(zyflow_sdk::ClientError::from(ProfileError::None(usual)).into());
        }
        Profile::load(path).map_err(|error| zyflow_sdk::ClientError::from(error).into())
    }

    /// A client that asks the node of `--node` first.
    pub(super) fn client(&self) -> Result<Client, Failure> {
        let client = Client::new(&self.profile()?)?;
        client.prefer(self.node()?.unwrap_or(0))?;
        self.used.get_or_init(|| client.clone());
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

    /// The user as the caller of operations.
    pub(super) fn caller(&self) -> Result<Caller, Failure> {
        let mut caller = Caller::new(self.client()?, self.author(), self.read());
        let folder = std::env::current_dir().unwrap_or_default();
        caller.worker = Worker { id: crate::workspace::worker_id(&folder), by_name: true };
        caller.workspace = Some(Workspace { folder, project: None });
        if !self.global.yes {
            caller.confirm = Some(ask);
        }
        Ok(caller)
    }

    /// Has the certificate of the profile renewed if it is over. `Some` = nobody did it, which is why a command fails that needs it.
    pub(super) async fn renew_ended_certificate(&self) -> Option<Failure> {
        // A command that needs the profile says what is wrong with it.
        let profile = self.profile().ok()?;
        let error = zyflow_sdk::renewal::renew_ended(&profile, RENEWAL_DEADLINE).await.err()?;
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
        if zyflow_sdk::renewal::is_due(&profile)
            && let Ok(client) = self.used.get().cloned().map_or_else(|| self.client(), Ok)
        {
            // A courtesy: the command has done its work.
            let renewing = zyflow_sdk::renewal::renew(&client, &profile, RENEWAL_DEADLINE);
            let _ = tokio::time::timeout(RENEWAL_DEADLINE, renewing).await;
        }
    }

    pub(super) async fn learn_endpoints(&self) {
        if let (Some(client), Ok(path)) = (self.used.get(), self.profile_path()) {
            zyflow_sdk::endpoints::refresh(client, &path, RENEWAL_DEADLINE).await;
        }
    }

    /// Proposes one command in a session of its own; a failure names `what`.
    pub(super) async fn propose(
        &self,
        client: &Client,
        body: Body,
        what: &str,
    ) -> Result<(Revision, Vec<RecordId>), Failure> {
        let commit = Caller::new(client.clone(), self.author(), self.read()).commit(body, what).await?;
        Ok((commit.revision, commit.created))
    }

    /// Says something about a result that isn't part of it: in the answer where people read that, else on standard error.
    pub(super) fn note(&self, item: &mut Value, text: &str) {
        if self.is_for_people() {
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
        if self.global.yes { Ok(()) } else { ask(question) }
    }
}

/// Asks a yes-or-no question at the terminal, and fails unless the answer is yes.
pub(crate) fn ask(question: &str) -> Result<(), Failure> {
    let refused = |reason: &str| Err(Failure::new(Code::Usage, format!("{question} {reason}")));
    if !(std::io::stdin().is_terminal() && std::io::stderr().is_terminal()) {
        return refused("Nothing was done, because there is no terminal to prompt on: confirm it with --yes");
    }
    let failed = |error: std::io::Error| {
        Failure::new(Code::File, format!("the answer can't be read from the terminal: {error}"))
    };
    write!(std::io::stderr(), "{question} [y/N] ").map_err(failed)?;
    let mut answer = String::new();
    std::io::stdin().read_line(&mut answer).map_err(failed)?;
    if matches!(answer.trim(), "y" | "Y" | "yes") { Ok(()) } else { refused("Nothing was done.") }
}

/// Prints a warning on standard error, in every output format.
pub(crate) fn warn(text: &str) {
    // The command has done its work, so a closed stderr changes nothing.
    let _ = writeln!(std::io::stderr(), "zyflow: warning: {}", crate::render::cell(&text.into()));
}
