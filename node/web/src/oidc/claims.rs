//! What an ID token has to say to be believed (`OpenID` Connect Core, section 3.1.3.7), and the name that follows from it.

use jsonwebtoken::jwk::Jwk;
use jsonwebtoken::{Algorithm, DecodingKey, Validation, decode, decode_header};
use serde::Deserialize;
use serde_json::Value;

use super::{OidcClient, Provider};

/// The claims of a token that one of the provider's `keys` has signed for us, and for this sign-in.
pub(super) fn verified(
    provider: &Provider,
    client: &OidcClient,
    keys: &Value,
    token: &str,
    nonce: Option<&str>,
) -> Result<Value, String> {
    let invalid = |error| format!("the provider's token is invalid ({error})");
    let header = decode_header(token).map_err(invalid)?;
    if [Algorithm::HS256, Algorithm::HS384, Algorithm::HS512].contains(&header.alg) {
        return Err("the provider has to sign with a public key, such as by RS256".to_owned());
    }
    // One by one: a set may hold keys of kinds that aren't known here.
    let mut keys = keys["keys"].as_array().into_iter().flatten().filter_map(|key| Jwk::deserialize(key).ok());
    let key = keys
        .find(|key| header.kid.is_none() || key.common.key_id == header.kid)
        .ok_or("the provider doesn't list the key of its token")?;
    let mut validation = Validation::new(header.alg);
    validation.set_issuer(&[&provider.issuer]);
    validation.set_audience(&[&client.id]);
    validation.set_required_spec_claims(&["iss", "aud", "exp", "sub"]);
    let claims: Value =
        decode(token, &DecodingKey::from_jwk(&key).map_err(invalid)?, &validation).map_err(invalid)?.claims;
    let is_for_another = claims["azp"].as_str().is_some_and(|party| party != client.id);
    if is_for_another || nonce.is_some_and(|nonce| claims["nonce"] != nonce) {
        return Err("the provider's token belongs to another sign-in".to_owned());
    }
    if let Some(domain) = provider.hosted_domain()
        && !claims["hd"].as_str().is_some_and(|hd| hd.eq_ignore_ascii_case(domain))
    {
        return Err(format!("your account isn't managed by {domain} (claim `hd`): use your work account"));
    }
    Ok(claims)
}

/// Entra's `sub` differs between clients, and its `oid` doesn't.
pub(super) fn subject(claims: &Value) -> String {
    let object = claims["oid"].as_str().filter(|_| claims["tid"].is_string());
    object.or(claims["sub"].as_str()).unwrap_or_default().to_owned()
}

pub(super) fn name(provider: &Provider, claims: &Value) -> Result<String, String> {
    let claim = provider.claim.as_str();
    let said = claims[claim].as_str().ok_or_else(|| format!("the provider didn't send your `{claim}`"))?;
    let verified = claims.get("email_verified").unwrap_or(&claims["xms_edov"]);
    if claim == "email" && *verified != true && *verified != "true" && *verified != "1" {
        return Err(format!(
            "the provider hasn't verified that {said} is your address (claim `email_verified`, or Entra's optional claim `xms_edov`)"
        ));
    }
    match (&provider.domain, said.rsplit_once('@')) {
        (None, _) => Ok(said.to_owned()),
        (Some(ours), Some((name, domain))) if domain.eq_ignore_ascii_case(ours) => {
            Ok(name.to_ascii_lowercase().replace('\'', "_"))
        }
        (Some(ours), _) => Err(format!("{said} is not an address of {ours}")),
    }
}

#[cfg(test)]
mod tests {
    use jsonwebtoken::{EncodingKey, Header, encode, get_current_timestamp};
    use serde_json::json;

    use super::*;
    use crate::oidc::provider::GOOGLE;

    fn provider(issuer: &str) -> Provider {
        Provider {
            issuer: issuer.to_owned(),
            client: OidcClient { id: "zyflow".to_owned(), secret: None },
            claim: "email".to_owned(),
            domain: Some("example.com".to_owned()),
            ..Provider::default()
        }
    }

    /// Returns the name and the subject.
    fn sign_in(issuer: &str, mut claims: Value) -> Result<(String, String), String> {
        let (provider, key) =
            (provider(issuer), EncodingKey::from_ec_der(&rcgen::KeyPair::generate().unwrap().serialize_der()));
        let keys = json!({ "keys": [Jwk::from_encoding_key(&key, Algorithm::ES256).unwrap()] });
        (claims["iss"], claims["aud"], claims["exp"]) =
            (issuer.into(), "zyflow".into(), (get_current_timestamp() + 600).into());
        let token = encode(&Header::new(Algorithm::ES256), &claims, &key).unwrap();
        let claims = verified(&provider, &provider.client, &keys, &token, None)?;
        Ok((name(&provider, &claims)?, subject(&claims)))
    }

    #[test]
    fn google_accounts_must_belong_to_the_workspace() {
        let with = |hd: Option<&str>| {
            sign_in(GOOGLE, json!({ "sub": "7", "email": "o'neil@example.com", "email_verified": true, "hd": hd }))
        };
        assert_eq!(with(Some("example.com")), Ok(("o_neil".into(), "7".into())));
        for other in [None, Some("example.org")] {
            assert!(with(other).unwrap_err().contains("`hd`"));
        }
    }

    #[test]
    fn entra_addresses_are_verified_by_xms_edov() {
        let with = |edov: Option<bool>| {
            let claims = json!({ "sub": "s", "oid": "o", "tid": "t", "email": "ann@example.com", "xms_edov": edov });
            sign_in("https://login.microsoftonline.com/t/v2.0", claims)
        };
        assert_eq!(with(Some(true)), Ok(("ann".into(), "o".into())));
        for unverified in [None, Some(false)] {
            assert!(with(unverified).unwrap_err().contains("xms_edov"));
        }
    }

    #[test]
    fn only_a_token_for_this_sign_in_of_a_verified_address_gives_a_name() {
        let provider = provider("https://login.example.com");
        let [key, other] =
            [(); 2].map(|()| EncodingKey::from_ec_der(&rcgen::KeyPair::generate().unwrap().serialize_der()));
        let keys = json!({ "keys": [Jwk::from_encoding_key(&key, Algorithm::ES256).unwrap()] });
        let good = json!({
            "iss": provider.issuer, "aud": "zyflow", "sub": "7", "exp": get_current_timestamp() + 600, "nonce": "n",
            "email": "Ann@Example.com", "email_verified": true,
        });
        let named = |claims: &Value, algorithm, key: &EncodingKey| {
            let token = encode(&Header::new(algorithm), claims, key).unwrap();
            name(&provider, &verified(&provider, &provider.client, &keys, &token, Some("n"))?)
        };
        assert_eq!(named(&good, Algorithm::ES256, &key).as_deref(), Ok("ann"));
        assert!(named(&good, Algorithm::ES256, &other).is_err());
        assert!(named(&good, Algorithm::HS256, &EncodingKey::from_secret(b"secret")).is_err());
        for (claim, wrong) in [
            ("iss", json!("https://other.example.com")),
            ("aud", json!("other")),
            ("azp", json!("other")),
            ("exp", json!(1)),
            ("nonce", Value::Null),
            ("email_verified", Value::Null),
            ("email", json!("ann@notexample.com")),
        ] {
            let mut claims = good.clone();
            claims[claim] = wrong;
            assert!(named(&claims, Algorithm::ES256, &key).is_err(), "{claim}");
        }
    }
}
