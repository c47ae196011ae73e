//! Addresses of HTTP servers to which secrets may be sent.

use reqwest::Url;
use std::net::IpAddr;

/// An address at which nobody else can listen in: `https`, or this machine.
///
/// # Errors
/// What is wrong with it.
pub fn private_url(text: &str) -> Result<Url, String> {
    match Url::parse(text) {
        Ok(url) if url.scheme() == "https" || (url.scheme() == "http" && is_loopback(&url)) => Ok(url),
        Ok(url) if url.scheme() == "http" => {
            Err(format!("`{text}`: use https; plain http is allowed only on this machine"))
        }
        Ok(_) | Err(_) => Err(format!("`{text}`: write https://HOST or https://HOST:PORT")),
    }
}

/// Whether an address is of this machine, whatever a name server says.
#[must_use]
pub fn is_loopback(url: &Url) -> bool {
    let host = url.host_str().unwrap_or_default();
    host == "localhost" || host.trim_matches(['[', ']']).parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
}

/// Why a request failed, with its causes and without its address.
#[must_use]
pub fn failure_of(error: reqwest::Error) -> String {
    zyflow_stdx::error_chain(&error.without_url())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plain_http_is_for_this_machine_only() {
        for good in ["https://example.com", "http://localhost:1", "http://127.0.0.2", "http://[::1]:7301"] {
            assert!(private_url(good).is_ok(), "{good}");
        }
        for bad in
            ["http://example.com", "http://127.0.0.1.example.com", "http://localhost@example.com", "example.com:1", ""]
        {
            assert!(private_url(bad).is_err(), "{bad}");
        }
    }
}
