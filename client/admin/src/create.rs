//! The first machine of a new cluster: its CA, its certificates and keys, its configuration, and the profile of who administers it.
//!
//! ```text
//!   FOLDER/ca.pem, ca.key        who has ca.key can be anybody        PROFILE's folder/ca.pem, admin-NAME.pem, admin-NAME.key
//!   FOLDER/node-1.pem, .key      the node                             PROFILE                 the administrator's profile
//!   FOLDER/data.key              keep a copy elsewhere
//!   FOLDER/zyflowd.toml          others can join here
//!   FOLDER/client.toml           a profile that speaks as the node
//! ```
//! A folder that has anything in it isn't touched, and what fails leaves nothing behind.

use std::io;
use std::path::{Path, PathBuf};

use zyflow_platform::make_private_folder;
use zyflow_sdk::{Client, ClientError, Profile};

use crate::certificates;
use crate::join::{JoinError, listen, write_profile, write_toml};
use crate::node_config::{HttpSection, JoinSection, LogSection, NodeConfig, NodeSection, PortSection, TlsSection};
use crate::service::{PORTS, hand_over, make_data};

/// What is wanted.
#[derive(Clone, Debug)]
pub struct NewCluster<'a> {
    /// Its name, as in every certificate.
    pub name: &'a str,
    /// How others reach this machine: an address or a name.
    pub host: &'a str,
    /// For the node's files.
    pub folder: &'a Path,
    /// For its data.
    pub data: PathBuf,
    /// The name in the administrator's certificate.
    pub admin: &'a str,
    /// Their profile.
    pub profile: &'a Path,
    /// The program of a node.
    pub zyflowd: &'a Path,
}

impl NewCluster<'_> {
    /// The administrator's CA, certificate and key.
    fn names(&self) -> [String; 3] {
        ["ca.pem".to_owned(), format!("admin-{}.pem", self.admin), format!("admin-{}.key", self.admin)]
    }
}

/// Why there is no new cluster.
#[derive(Debug, thiserror::Error)]
pub enum CreateError {
    /// A folder, an address or a profile.
    #[error(transparent)]
    Place(#[from] JoinError),
    /// Somebody's files.
    #[error(
        "{0} isn't empty, so nothing was changed. If this machine isn't a node already, choose an empty folder with --dir"
    )]
    Occupied(PathBuf),
    /// The certificates or the data key.
    #[error("cannot create the certificates: {0}")]
    Certificates(String),
    /// The data folder.
    #[error("cannot create the data folder: {0}")]
    Data(String),
    /// What was made can't be used.
    #[error(transparent)]
    Client(#[from] ClientError),
}

/// Makes it. The node isn't started.
///
/// # Errors
/// See [`CreateError`]; nothing is left behind.
pub fn create(wanted: &NewCluster<'_>) -> Result<(), CreateError> {
    let file = |path: &Path| {
        let path = path.to_owned();
        move |source: io::Error| JoinError::File { path, source }
    };
    if wanted.profile.exists() {
        return Err(JoinError::HasProfile(wanted.profile.to_owned()).into());
    }
    let [peer, api, join] = PORTS.map(|port| address(wanted.host, port));
    for address in [&peer, &api, &join] {
        listen(address)?;
    }
    let profile_folder =
        wanted.profile.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
    for folder in [wanted.folder, profile_folder] {
        make_private_folder(folder).map_err(file(folder))?;
    }
    let folder = wanted.folder.canonicalize().map_err(file(wanted.folder))?;
    for folder in [&folder, &wanted.data] {
        if std::fs::read_dir(folder).is_ok_and(|mut entries| entries.next().is_some()) {
            return Err(CreateError::Occupied(folder.clone()));
        }
    }
    for name in wanted.names() {
        let path = profile_folder.join(name);
        if path.exists() {
            return Err(JoinError::HasProfile(path).into());
        }
    }
    let made = fill(wanted, &folder, profile_folder, [peer, api, join]);
    if made.is_err() {
        clear(&folder);
        clear(&wanted.data);
        let names = wanted.names().map(|name| profile_folder.join(name));
        for path in names.iter().map(PathBuf::as_path).chain([wanted.profile]) {
            // What can't be removed is named by the next try.
            let _ = std::fs::remove_file(path);
        }
    }
    made
}

/// `HOST:PORT`, in brackets where the host is an IPv6 address.
#[doc(hidden)]
#[must_use]
pub fn address(host: &str, port: u16) -> String {
    if host.contains(':') && !host.starts_with('[') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

fn fill(
    wanted: &NewCluster<'_>,
    folder: &Path,
    profile_folder: &Path,
    [peer, api, join]: [String; 3],
) -> Result<(), CreateError> {
    let certificates = |arguments: &[&str]| certificates::make(arguments).map_err(CreateError::Certificates);
    let shown = folder.display().to_string();
    certificates(&[&shown, wanted.name, "ca", "node", "1", "admin", wanted.admin])?;
    certificates(&["key", &folder.join("data.key").display().to_string()])?;
    let port = |address: &str| -> Result<PortSection, JoinError> {
        Ok(PortSection { listen: listen(address)?.to_string(), advertise: address.to_owned() })
    };
    let config = NodeConfig {
        node: NodeSection {
            id: 1,
            cluster: wanted.name.to_owned(),
            lineage: uuid::Uuid::new_v4().to_string(),
            // A relative path in the configuration would be resolved against the configuration's folder.
            data: std::path::absolute(&wanted.data)
                .map_err(|source| JoinError::File { path: wanted.data.clone(), source })?,
            key_file: folder.join("data.key"),
        },
        tls: TlsSection {
            ca: folder.join("ca.pem"),
            cert: folder.join("node-1.pem"),
            key: folder.join("node-1.key"),
            renew: Vec::new(),
        },
        peer: port(&peer)?,
        api: port(&api)?,
        http: HttpSection { listen: "127.0.0.1:7301".to_owned() },
        log: LogSection::USUAL,
        join: Some(JoinSection {
            listen: listen(&join)?.to_string(),
            advertise: join,
            ca_key: folder.join("ca.key"),
            approve: false,
        }),
    };
    write_toml(&folder.join("zyflowd.toml"), &config)?;
    // With the node's own certificate, for what the machine does by itself.
    let own = Profile {
        cluster: wanted.name.to_owned(),
        endpoints: vec![api.clone()],
        ca: "ca.pem".into(),
        cert: "node-1.pem".into(),
        key: "node-1.key".into(),
    };
    write_profile(&folder.join("client.toml"), &own)?;
    hand_over(folder).map_err(|source| JoinError::File { path: folder.to_owned(), source })?;
    make_data(wanted.zyflowd, folder).map_err(CreateError::Data)?;

    let names = wanted.names();
    for name in &names {
        let to = profile_folder.join(name);
        let moved = || {
            // A copy belongs to whoever makes it, and has the mode of the file.
            std::fs::copy(folder.join(name), &to)?;
            if name == "ca.pem" { Ok(()) } else { std::fs::remove_file(folder.join(name)) }
        };
        moved().map_err(|source| JoinError::File { path: to.clone(), source })?;
    }
    let [ca, cert, key] = names.map(PathBuf::from);
    let profile = Profile { cluster: wanted.name.to_owned(), endpoints: vec![api], ca, cert, key };
    write_profile(wanted.profile, &profile)?;
    Client::new(&Profile::load(wanted.profile).map_err(ClientError::from)?)?;
    Ok(())
}

/// Empties a folder that was empty before.
fn clear(folder: &Path) {
    let Ok(entries) = std::fs::read_dir(folder) else { return };
    for path in entries.flatten().map(|entry| entry.path()) {
        // What can't be removed is named by the next try.
        let _ = if path.is_dir() { std::fs::remove_dir_all(&path) } else { std::fs::remove_file(&path) };
    }
}
