//! Somebody who calls a node with any certificate, or none, or a token: as programs do that aren't ours.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, ensure};
use bytes::{Buf, BufMut, Bytes};
use hyper_util::rt::TokioIo;
use prost::Message;
use rcgen::{CertificateParams, DnType, Issuer, KeyPair, SanType};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::transport::{Channel, Endpoint, Uri};
use tonic::{Code, Request, Status};
use tonic_reflection::pb::v1::{ServerReflectionRequest, server_reflection_request::MessageRequest};
use zyflow_api::ApiError;
use zyflow_api::v1::{self, ErrorCode, propose_response};
use zyflow_client::Profile;
use zyflow_tests::Harness;

/// How long one call may take; a watch says something within a second.
const CALL_MAX: Duration = Duration::from_secs(20);

/// Why somebody didn't get through.
pub enum Refusal {
    /// They may not.
    Denied(String),
    /// They came no further than the handshake.
    Handshake,
    /// Something else went wrong.
    Broken(anyhow::Error),
}

/// The certificates of everybody.
pub struct Certificates {
    folder: PathBuf,
}

/// The folder of the cluster's certificates and its CA's key.
fn folder_of(harness: &Harness) -> PathBuf {
    harness.cluster.layout().dir().join("certs")
}

fn script(folder: &Path, cluster: &str, wanted: &[&str]) -> anyhow::Result<()> {
    let script = Path::new(&std::env::var("CARGO_MANIFEST_DIR")?).join("../deploy/certificates.sh");
    let made = Command::new("sh").arg(script).arg(folder).arg(cluster).args(wanted).output()?;
    ensure!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
    Ok(())
}

/// A profile with a certificate of that role and name.
pub fn profile_of(harness: &Harness, name: &str, role: &str) -> anyhow::Result<PathBuf> {
    let (folder, stem) = (folder_of(harness), format!("{role}-{name}"));
    if !folder.join(format!("{stem}.pem")).exists() {
        script(&folder, "dev", &[role, name])?;
    }
    let mut profile = Profile::load(&harness.cluster.layout().profile())?;
    (profile.cert, profile.key) = (folder.join(format!("{stem}.pem")), folder.join(format!("{stem}.key")));
    let path = harness.folder().join(format!("{stem}.toml"));
    std::fs::write(&path, toml::to_string(&profile)?)?;
    Ok(path)
}

impl Certificates {
    pub fn make(harness: &Harness) -> anyhow::Result<Self> {
        let folder = folder_of(harness);
        let mut wanted = Vec::new();
        for name in ["rita", "rob", "mia", "gone", "nobody"] {
            wanted.extend(["client", name]);
        }
        wanted.extend(["agent", "5", "agent", "6", "node", "9"]);
        script(&folder, "dev", &wanted)?;
        script(&folder.join("other"), "dev", &["ca", "client", "ann"])?;
        for suffix in ["pem", "key"] {
            std::fs::copy(
                folder.join(format!("other/client-ann.{suffix}")),
                folder.join(format!("another CA.{suffix}")),
            )?;
        }
        let certificates = Self { folder };
        certificates.make_expired()?;
        Ok(certificates)
    }

    /// The script makes none that is over.
    fn make_expired(&self) -> anyhow::Result<()> {
        let read = |name: &str| std::fs::read_to_string(self.folder.join(name));
        let authority = Issuer::from_ca_cert_pem(&read("ca.pem")?, KeyPair::from_pem(&read("ca.key")?)?)?;
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, "client-old");
        params.subject_alt_names = vec![SanType::URI("spiffe://dev/client/7".try_into()?)];
        (params.not_before, params.not_after) = (rcgen::date_time_ymd(2020, 1, 1), rcgen::date_time_ymd(2020, 2, 1));
        let key = KeyPair::generate()?;
        std::fs::write(self.folder.join("expired.pem"), params.signed_by(&key, &authority)?.pem())?;
        std::fs::write(self.folder.join("expired.key"), key.serialize_pem())?;
        Ok(())
    }

    /// Somebody with that certificate, if any, and that token.
    pub fn caller(&self, port: u16, certificate: Option<&str>, token: Option<String>) -> anyhow::Result<Caller> {
        let mut roots = rustls::RootCertStore::empty();
        roots.add(CertificateDer::from_pem_file(self.folder.join("ca.pem"))?)?;
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let config = rustls::ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&rustls::version::TLS13])?
            .with_root_certificates(roots);
        let mut config = match certificate {
            Some(name) => {
                let chain = CertificateDer::pem_file_iter(self.folder.join(format!("{name}.pem")))?;
                let key = PrivateKeyDer::from_pem_file(self.folder.join(format!("{name}.key")))?;
                config.with_client_auth_cert(chain.collect::<Result<_, _>>()?, key)?
            }
            None => config.with_no_client_auth(),
        };
        config.alpn_protocols = vec![b"h2".to_vec()];
        let connector = tokio_rustls::TlsConnector::from(Arc::new(config));
        let connect = tower::service_fn(move |_: Uri| {
            let connector = connector.clone();
            async move {
                let stream = TcpStream::connect(("127.0.0.1", port)).await?;
                let name = zyflow_crypto::SERVER_NAME.try_into().map_err(std::io::Error::other)?;
                connector.connect(name, stream).await.map(TokioIo::new)
            }
        });
        let channel = Endpoint::from_static("http://node").connect_with_connector_lazy(connect);
        Ok(Caller { channel, token })
    }
}

/// See the module.
pub struct Caller {
    channel: Channel,
    token: Option<String>,
}

impl Caller {
    /// Makes a call with the shortest request that there is, and hears the first word of the answer.
    pub async fn call(&mut self, path: &str, folder: &Path) -> Result<(), Refusal> {
        self.ask(path, request(path, folder)).await.map(drop)
    }

    /// Gives a command.
    pub async fn propose(
        &mut self,
        body: v1::propose_request::Body,
        step: Option<v1::step::Step>,
    ) -> Result<(), Refusal> {
        let extension =
            step.is_some().then(|| Box::new(v1::Extension { steps: vec![v1::Step { step }], ..Default::default() }));
        let request = v1::ProposeRequest { body: Some(body), extension, ..Default::default() };
        for path in ["/zyflow.v1.Propose/ProposeOne", "/zyflow.v1.Propose/Propose"] {
            let answer = self.ask(path, request.encode_to_vec()).await?;
            let answer = v1::ProposeResponse::decode(answer).map_err(|error| Refusal::Broken(error.into()))?;
            if let Some(propose_response::Result::Error(error)) = answer.result
                && error.code() == ErrorCode::Denied
            {
                return Err(Refusal::Denied(error.message));
            }
        }
        Ok(())
    }

    async fn ask(&mut self, path: &str, request: Vec<u8>) -> Result<Bytes, Refusal> {
        let mut request = Request::new(Bytes::from(request));
        if let Some(token) = &self.token {
            let shown = format!("Bearer {token}").parse().map_err(|_| Refusal::Broken(anyhow::anyhow!("{token}")))?;
            request.metadata_mut().insert("authorization", shown);
        }
        let asking = async {
            let mut grpc = tonic::client::Grpc::new(self.channel.clone());
            grpc.ready().await.map_err(|error| Status::from_error(Box::new(error)))?;
            let path = path.parse().map_err(|_| Status::internal("no path"))?;
            // On the wire a call is the same whether it has one answer or many.
            let mut answers = grpc.server_streaming(request, path, Raw).await?.into_inner();
            Ok::<_, Status>(answers.message().await?.unwrap_or_default())
        };
        let answer = tokio::time::timeout(CALL_MAX, asking).await;
        match answer.map_err(|elapsed| Refusal::Broken(elapsed.into()))? {
            Ok(answer) => Ok(answer),
            Err(status) => {
                let error = ApiError::from_status(&status);
                match (error.code, status.code()) {
                    (ErrorCode::Denied, _) => Err(Refusal::Denied(error.message)),
                    (_, Code::Unimplemented) => Err(Refusal::Broken(status.into())),
                    // What a node says has details; what hasn't is a connection that broke.
                    _ if status.details().is_empty() => Err(Refusal::Handshake),
                    _ => Ok(Bytes::new()),
                }
            }
        }
    }
}

/// What is asked: nothing, mostly, which is refused as no question only after everything else.
fn request(path: &str, folder: &Path) -> Vec<u8> {
    let member = |node_id| Some(v1::Member { node_id, ..v1::Member::default() });
    match path {
        "/zyflow.v1.Admin/AddLearner" => {
            v1::AddLearnerRequest { member: member(1), timeout_ms: Some(1) }.encode_to_vec()
        }
        "/zyflow.v1.Admin/CheckoutAdd" => {
            let path = folder.join("nowhere").display().to_string();
            v1::CheckoutAddRequest { path, project: "demo".to_owned(), ..Default::default() }.encode_to_vec()
        }
        "/zyflow.v1.Admin/CheckoutPause" | "/zyflow.v1.Admin/CheckoutResume" | "/zyflow.v1.Admin/CheckoutRescan" => {
            let path = folder.join("dev/checkout-1").display().to_string();
            v1::CheckoutPauseRequest { path }.encode_to_vec()
        }
        "/zyflow.v1.Admin/CheckoutRemove" => {
            // Another one than the rest is asked about: this one goes.
            let path = folder.join("dev/checkout-1").display().to_string();
            v1::CheckoutRemoveRequest { path }.encode_to_vec()
        }
        "/zyflow.v1.Admin/TransferLeader" => v1::TransferLeaderRequest { to: 99, timeout_ms: Some(1) }.encode_to_vec(),
        "/zyflow.v1.Auth/GrantPermission" => {
            let role = v1::Role::Reader.into();
            v1::GrantPermissionRequest { name: "somebody".to_owned(), project: None, role }.encode_to_vec()
        }
        "/zyflow.v1.Auth/RevokeCredential" => {
            let target = Some(v1::revoke_credential_request::Target::UnlistedOf("somebody".to_owned()));
            v1::RevokeCredentialRequest { target }.encode_to_vec()
        }
        "/zyflow.v1.Auth/RevokePermission" => {
            v1::RevokePermissionRequest { name: "somebody".to_owned(), project: None }.encode_to_vec()
        }
        _ if path.ends_with("/ServerReflectionInfo") => {
            let message_request = Some(MessageRequest::ListServices(String::new()));
            ServerReflectionRequest { host: String::new(), message_request }.encode_to_vec()
        }
        _ => Vec::new(),
    }
}

/// Messages as their bytes.
struct Raw;

impl Codec for Raw {
    type Encode = Bytes;
    type Decode = Bytes;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        Self
    }

    fn decoder(&mut self) -> Self {
        Self
    }
}

impl Encoder for Raw {
    type Item = Bytes;
    type Error = Status;

    fn encode(&mut self, item: Bytes, out: &mut EncodeBuf<'_>) -> Result<(), Status> {
        out.put(item);
        Ok(())
    }
}

impl Decoder for Raw {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, bytes: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        let length = bytes.remaining();
        Ok(Some(bytes.copy_to_bytes(length)))
    }
}

/// The status that a request of plain HTTP is answered with.
pub async fn get(port: u16, route: &str, token: Option<&str>) -> anyhow::Result<u16> {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).await?;
    let token = token.map(|token| format!("authorization: Bearer {token}\r\n")).unwrap_or_default();
    let request = format!("GET {route} HTTP/1.1\r\nhost: node\r\n{token}connection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await?;
    answer.split(' ').nth(1).and_then(|status| status.parse().ok()).context("a status")
}
