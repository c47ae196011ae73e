//! How a machine becomes a node: a folder with its key, its certificate, the data key and its configuration, for a join token.
//!
//! ```text
//!   DIR/node.key      made here, and never told to anybody        DIR/zyflowd.toml   for `zyflowd run --config`
//!   DIR/node.pem      what the token was exchanged for            DIR/client.toml    a profile that speaks as this node
//!   DIR/ca.pem        the cluster's CAs                           DIR/data/          the node's data, once it runs
//!   DIR/data.key      the cluster's data key                      DIR/joining        whom the folder is for: its first file
//! ```
//! Each step may be repeated: a key that is there is used again, for which the token is still good, and files are whole or not there. The
//! profile is the last: a folder that has one is ready.

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::Serialize;
use tokio::time::timeout;
use zyflow_api::v1;
use zyflow_api::v1::join_client::JoinClient;
use zyflow_crypto::join::{AuthorityError, JoinToken, NodeKey};
use zyflow_crypto::{
    KeyFileError, TlsError, TlsFiles, TlsMaterial, key_file_text, key_text, parse_key_text, store_key_file,
};
use zyflow_platform::make_private_folder;
use zyflow_sdk::channel::{joining_channel, status_error};
use zyflow_sdk::{ClientError, Profile};
use zyflow_stdx::atomic_file;

use crate::node_config::{HttpSection, JoinSection, LogSection, NodeConfig, NodeSection, PortSection, TlsSection};
use crate::service::PORTS;

/// Says whom a folder is for; there from its beginning.
const MARK_FILE: &str = "joining";

/// How others reach the new node, and where its metrics are.
#[derive(Clone, Debug)]
pub struct Addresses {
    /// `HOST:PORT` of its peer port.
    pub peer: String,
    /// `HOST:PORT` of its API.
    pub api: String,
    /// Of its metrics and health.
    pub http: SocketAddr,
}

/// A folder that is ready for `zyflowd`.
#[derive(Debug)]
pub struct Prepared {
    /// The configuration of the node.
    pub config: PathBuf,
    /// A profile of the other members, with the node's own certificate.
    pub profile: PathBuf,
}

/// Why a machine can't become a node.
#[derive(Debug, thiserror::Error)]
pub enum JoinError {
    /// The node that the token names.
    #[error(transparent)]
    Client(#[from] ClientError),
    /// The key, or its request.
    #[error(transparent)]
    Key(#[from] AuthorityError),
    /// What came back is no data key, or can't be stored.
    #[error(transparent)]
    DataKey(#[from] KeyFileError),
    /// What came back isn't the certificate that was asked for.
    #[error("the certificate that was issued can't be used: {0}")]
    Certificate(#[from] TlsError),
    /// It speaks for somebody else.
    #[error("the folder's certificate is for {found}, not for {expected}: use a folder of its own for each token")]
    Identity {
        /// Whom it speaks for.
        found: String,
        /// Whom the token is for.
        expected: String,
    },
    /// A file of the folder.
    #[error("{path}: {source}; choose a folder that can be created, or one from an earlier try with this token")]
    File {
        /// Which.
        path: PathBuf,
        /// What the system said.
        source: io::Error,
    },
    /// Somebody else's files.
    #[error("{0} isn't empty, and wasn't made for this token: nothing was changed; choose a new folder")]
    Occupied(PathBuf),
    /// Somebody's profile.
    #[error(
        "the profile {0} exists already, so nothing was changed; replace it with --reattach, or choose another file with --profile FILE"
    )]
    HasProfile(PathBuf),
    /// A data key of something else.
    #[error(
        "{0} is not this cluster's data key: move it away if nothing needs it, or choose another file with --key-file"
    )]
    OtherKey(PathBuf),
    /// The cluster asks an administrator first.
    #[error("{name} is waiting for an administrator, who accepts the key {key} with `zyflow invite --approve {name}`")]
    Waits {
        /// Who.
        name: String,
        /// The beginning of the hash of this machine's key.
        key: String,
    },
    /// An earlier try had another address.
    #[error(
        "{config} has the address {found} for this node, not {wanted}: repeat the command with {found}, or correct `advertise` and `listen` \
         there first"
    )]
    OtherAddress {
        /// The node's configuration.
        config: PathBuf,
        /// What it says.
        found: String,
        /// What was asked for now.
        wanted: String,
    },
    /// An address that others can't call.
    #[error("invalid address `{0}`: write HOST:PORT, as other machines reach it")]
    Address(String),
}

/// Where the data key goes: never into the folder with the data, so that a copy of that doesn't carry its key.
#[derive(Debug, Clone)]
pub enum KeyPlace {
    /// Into this file.
    File(PathBuf),
    /// Into a file of its own beside the user's profile.
    Usual,
}

impl KeyPlace {
    fn place(&self, lineage: &str, token: &JoinToken) -> Result<PathBuf, JoinError> {
        let path = match self {
            Self::File(path) => path.clone(),
            Self::Usual => {
                let name = format!("keys/{lineage}-{}.key", token.node_id);
                let no_home = |error| JoinError::File { path: name.as_str().into(), source: io::Error::other(error) };
                Profile::try_default_path().map_err(no_home)?.with_file_name(&name)
            }
        };
        let failed = |source| JoinError::File { path: path.clone(), source };
        let path = std::path::absolute(&path).map_err(failed)?;
        let folder = path.parent().unwrap_or(Path::new("/"));
        make_private_folder(folder).map_err(failed)?;
        Ok(path)
    }
}

/// Makes the folder ready, as far as it isn't. The data key goes to its usual place.
///
/// # Errors
/// See [`JoinError`]; what was made stays, and the next try goes on from there.
pub async fn prepare(
    token: &JoinToken,
    folder: &Path,
    addresses: &Addresses,
    within: Duration,
) -> Result<Prepared, JoinError> {
    prepare_in(token, &Places { folder, data: folder.join("data"), key: KeyPlace::Usual }, addresses, within).await
}

/// Where a new node's files go.
#[derive(Debug, Clone)]
pub struct Places<'a> {
    /// Configuration and certificates.
    pub folder: &'a Path,
    /// The data, once the node runs.
    pub data: PathBuf,
    /// The data key.
    pub key: KeyPlace,
}

/// The same with other places.
///
/// # Errors
/// As [`prepare`].
pub async fn prepare_in(
    token: &JoinToken,
    places: &Places<'_>,
    addresses: &Addresses,
    within: Duration,
) -> Result<Prepared, JoinError> {
    let folder = places.folder;
    let file = |name: &str| folder.join(name);
    let prepared = Prepared { config: file("zyflowd.toml"), profile: file("client.toml") };
    let key_path = file("node.key");
    let files = TlsFiles { ca: file("ca.pem"), cert: file("node.pem"), key: key_path.clone() };
    if prepared.profile.exists() {
        check_holder(&TlsMaterial::load(&files, None)?, token)?;
        check_addresses(&prepared.config, addresses)?;
        return Ok(prepared);
    }
    let (peer, api) = (listen(&addresses.peer)?, listen(&addresses.api)?);
    let folder = claim(folder, token)?;
    let key = if key_path.exists() {
        NodeKey::load(&key_path)?
    } else {
        let key = NodeKey::generate()?;
        key.store(&key_path)?;
        key
    };
    let (secret, request) = (token.secret().to_vec(), key.request()?);
    let request = v1::RedeemRequest {
        node_id: token.node_id,
        secret,
        request,
        name: String::new(),
        machine: zyflow_platform::machine_name(),
    };
    let (answer, cluster) = redeem(&token.address, token.ca, request, within).await?;
    if !answer.waits.is_empty() {
        return Err(JoinError::Waits { name: format!("node-{}", token.node_id), key: answer.waits });
    }
    write_whole(&file("ca.pem"), &answer.authorities)?;
    write_whole(&file("node.pem"), &answer.certificate)?;
    // An earlier release put it into the folder.
    let data_key =
        if file("data.key").exists() { folder.join("data.key") } else { places.key.place(&answer.lineage, token)? };
    if data_key.exists() {
        let key_in = |text: &str| parse_key_text(text).ok().map(|key| key_text(&key));
        if key_in(&key_file_text(&data_key)?) != key_in(&answer.data_key) {
            return Err(JoinError::OtherKey(data_key));
        }
    } else {
        store_key_file(&data_key, &answer.data_key)?;
    }
    check_holder(&TlsMaterial::load(&files, Some(&cluster))?, token)?;
    let endpoints = answer.members.iter().map(|member| member.api_address.clone()).filter(|api| !api.is_empty());
    let profile = Profile {
        cluster: cluster.clone(),
        endpoints: endpoints.collect(),
        ca: "ca.pem".into(),
        cert: "node.pem".into(),
        key: "node.key".into(),
    };
    let join = join_section(&folder, &answer, &addresses.peer)?;
    let config = NodeConfig {
        node: NodeSection {
            id: token.node_id,
            cluster,
            lineage: answer.lineage,
            data: std::path::absolute(&places.data)
                .map_err(|source| JoinError::File { path: places.data.clone(), source })?,
            key_file: data_key,
        },
        tls: TlsSection {
            ca: folder.join("ca.pem"),
            cert: folder.join("node.pem"),
            key: folder.join("node.key"),
            renew: vec![token.address.clone()],
        },
        peer: PortSection { listen: peer.to_string(), advertise: addresses.peer.clone() },
        api: PortSection { listen: api.to_string(), advertise: addresses.api.clone() },
        http: HttpSection { listen: addresses.http.to_string() },
        log: LogSection::USUAL,
        join,
    };
    write_toml(&prepared.config, &config)?;
    write_profile(&prepared.profile, &profile)?;
    Ok(prepared)
}

/// Stores the CA's key, if the token included it, and chooses the join port.
fn join_section(folder: &Path, answer: &v1::RedeemResponse, peer: &str) -> Result<Option<JoinSection>, JoinError> {
    if answer.ca_key.is_empty() {
        return Ok(None);
    }
    let ca_key = folder.join("ca.key");
    if !ca_key.exists() {
        zyflow_crypto::create_private_file(&ca_key, answer.ca_key.as_bytes())
            .map_err(|error| JoinError::File { path: ca_key.clone(), source: io::Error::other(error) })?;
    }
    // As far from the peer port as by default, or the next free one where nodes share a machine.
    let mut local = listen(peer)?;
    let usual = local.port().checked_add(PORTS[2] - PORTS[0]).unwrap_or(PORTS[2]);
    let is_taken = |port| {
        std::net::TcpListener::bind((local.ip(), port)).is_err_and(|error| error.kind() == io::ErrorKind::AddrInUse)
    };
    local.set_port((usual..=u16::MAX).find(|port| !is_taken(*port)).unwrap_or(usual));
    let advertise = format!("{}:{}", peer.rsplit_once(':').unwrap_or_default().0, local.port());
    Ok(Some(JoinSection { listen: local.to_string(), advertise, ca_key, approve: answer.approve }))
}

/// Makes the folder, or sees that an earlier try with this token made it: nothing that others put there is touched.
fn claim(folder: &Path, token: &JoinToken) -> Result<PathBuf, JoinError> {
    let failed = |source| JoinError::File { path: folder.to_owned(), source };
    let (mark, ours) = (folder.join(MARK_FILE), format!("{} {}\n", token.role, token.node_id));
    make_private_folder(folder).map_err(failed)?;
    if std::fs::read_dir(folder).map_err(failed)?.next().is_none() {
        write_whole(&mark, &ours)?;
    } else if std::fs::read_to_string(&mark).ok().as_ref() != Some(&ours) {
        return Err(JoinError::Occupied(folder.to_owned()));
    }
    folder.canonicalize().map_err(failed)
}

/// That a certificate speaks for the node that a token is for.
fn check_holder(material: &TlsMaterial, token: &JoinToken) -> Result<(), JoinError> {
    let found = material.identity();
    if (found.role, found.node_id) == (token.role, token.node_id) {
        return Ok(());
    }
    let expected = format!("{} {}", token.role, token.node_id);
    Err(JoinError::Identity { found: found.to_string(), expected })
}

/// That a configuration says the same of where others reach the node. One that says nothing of it, or can't be read, is the node's matter.
fn check_addresses(config: &Path, addresses: &Addresses) -> Result<(), JoinError> {
    let text = std::fs::read_to_string(config).unwrap_or_default();
    let table = text.parse::<toml::Table>().unwrap_or_default();
    for (section, wanted) in [("peer", &addresses.peer), ("api", &addresses.api)] {
        let found = table.get(section).and_then(|section| section.get("advertise")?.as_str());
        if let Some(found) = found.filter(|found| found != wanted) {
            let (config, found) = (config.to_owned(), found.to_owned());
            return Err(JoinError::OtherAddress { config, found, wanted: wanted.clone() });
        }
    }
    Ok(())
}

/// Exchanges a token or a link; the name of the cluster is the one in the certificate of the node that answers.
pub(crate) async fn redeem(
    address: &str,
    ca: [u8; 32],
    request: v1::RedeemRequest,
    within: Duration,
) -> Result<(v1::RedeemResponse, String), ClientError> {
    let (channel, identity) = joining_channel(address, ca).await?;
    let answered = timeout(within, async { JoinClient::new(channel).redeem(request).await }).await;
    let late = |_| ClientError::Deadline { waited: within, last: None, may_apply: true };
    let answer = answered.map_err(late)?.map_err(|status| status_error(address, &status))?;
    Ok((answer.into_inner(), identity.cluster))
}

/// Where to listen for what others call `address`: that address itself, or all of this machine's where it has a name.
pub(crate) fn listen(address: &str) -> Result<SocketAddr, JoinError> {
    let wrong = || JoinError::Address(address.to_owned());
    if let Ok(listen) = address.parse::<SocketAddr>() {
        return if listen.port() > 0 { Ok(listen) } else { Err(wrong()) };
    }
    let (host, port) = address.rsplit_once(':').ok_or_else(wrong)?;
    let port = port.parse::<u16>().ok().filter(|port| *port > 0 && !host.is_empty()).ok_or_else(wrong)?;
    Ok(SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), port))
}

pub(crate) fn write_profile(path: &Path, profile: &Profile) -> Result<(), JoinError> {
    zyflow_sdk::endpoints::reset(path).map_err(|source| JoinError::File { path: path.to_owned(), source })?;
    write_toml(path, profile)
}

pub(crate) fn write_toml(path: &Path, value: &impl Serialize) -> Result<(), JoinError> {
    let text = toml::to_string(value);
    let text = text.map_err(|error| JoinError::File { path: path.to_owned(), source: io::Error::other(error) })?;
    write_whole(path, &text)
}

pub(crate) fn write_whole(path: &Path, text: &str) -> Result<(), JoinError> {
    atomic_file::replace(path, text.as_bytes()).map_err(|source| JoinError::File { path: path.to_owned(), source })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_address_than_the_first_try_had_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let config = dir.path().join("zyflowd.toml");
        let addresses = |peer: &str| Addresses {
            peer: peer.to_owned(),
            api: "a:7201".to_owned(),
            http: SocketAddr::from(([127, 0, 0, 1], 7301)),
        };
        std::fs::write(&config, "[peer]\nadvertise = \"a:7101\"\n[api]\nadvertise = \"a:7201\"\n").unwrap();
        assert!(check_addresses(&config, &addresses("a:7101")).is_ok());
        let refused = check_addresses(&config, &addresses("b:7101")).unwrap_err().to_string();
        assert!(refused.contains("a:7101 for this node, not b:7101"), "{refused}");
        std::fs::write(&config, "[peer]\nlisten = \"0.0.0.0:7101\"\n").unwrap();
        assert!(check_addresses(&config, &addresses("b:7101")).is_ok(), "nothing is said of it");
    }

    #[test]
    fn a_name_is_listened_for_on_every_address() {
        let listen = |address| listen(address).map(|listen| listen.to_string());
        assert_eq!(listen("10.0.0.4:7101").unwrap(), "10.0.0.4:7101");
        assert_eq!(listen("[::1]:7101").unwrap(), "[::1]:7101");
        assert_eq!(listen("node-4.example:7101").unwrap(), "0.0.0.0:7101");
        for bad in ["", "node-4", ":7101", "node-4:0", "10.0.0.4:0", "node-4:many"] {
            assert!(matches!(listen(bad), Err(JoinError::Address(_))), "{bad}");
        }
    }
}
