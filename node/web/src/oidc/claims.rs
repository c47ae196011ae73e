//! What an ID token has to say to be believed (`OpenID` Connect Core, section 3.1.3.7), and the name that follows from it.

use jsonwebtoken::jwk::Jwk;
use jsonwebtoken::{Algorithm, DecodingKey, Validation, decode, decode_header};
use serde::Deserialize;
use serde_json::Value;

use super::Provider;

/// The claims of a token that one of the provider's `keys` has signed for us, and for this sign-in.
pub(super) fn verified(provider: &Provider, keys: &Value, token: &str, nonce: Option<&str>) -> Result<Value, String> {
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
    validation.set_audience(&[&provider.client_id]);
    validation.set_required_spec_claims(&["iss", "aud", "exp", "sub"]);
    let claims: Value =
        decode(token, &DecodingKey::from_jwk(&key).map_err(invalid)?, &validation).map_err(invalid)?.claims;
    let is_for_another = claims["azp"].as_str().is_some_and(|party| party != provider.client_id);
    if is_for_another || nonce.is_some_and(|nonce| claims["nonce"] != nonce) {
        return Err("the provider's token belongs to another sign-in".to_owned());
    }
    Ok(claims)
}

pub(super) fn name(provider: &Provider, claims: &Value) -> Result<String, String> {
    let claim = provider.claim.as_str();
    let said = claims[claim].as_str().ok_or_else(|| format!("the provider didn't send your `{claim}`"))?;
    if claim == "email" && claims["email_verified"] != true && claims["email_verified"] != "true" {
        return Err(format!("the provider hasn't verified that {said} is your address"));
    }
    match (&provider.domain, said.rsplit_once('@')) {
        (None, _) => Ok(said.to_owned()),
        (Some(ours), Some((name, domain))) if domain.eq_ignore_ascii_case(ours) => Ok(name.to_ascii_lowercase()),
        (Some(ours), _) => Err(format!("{said} is not an address of {ours}")),
    }
}

#[cfg(test)]
mod tests {
    use jsonwebtoken::{EncodingKey, Header, encode, get_current_timestamp};
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_token_for_this_sign_in_of_a_verified_address_gives_a_name() {
        let provider = Provider {
            issuer: "https://login.example.com".to_owned(),
            client_id: "zyflow".to_owned(),
            client_secret: None,
            claim: "email".to_owned(),
            domain: Some("example.com".to_owned()),
        };
        let [key, other] =
            [(); 2].map(|()| EncodingKey::from_ec_der(&rcgen::KeyPair::generate().unwrap().serialize_der()));
        let keys = json!({ "keys": [Jwk::from_encoding_key(&key, Algorithm::ES256).unwrap()] });
        let good = json!({
            "iss": provider.issuer, "aud": "zyflow", "sub": "7", "exp": get_current_timestamp() + 600, "nonce": "n",
            "email": "Ann@Example.com", "email_verified": true,
        });
        let named = |claims: &Value, algorithm, key: &EncodingKey| {
            let token = encode(&Header::new(algorithm), claims, key).unwrap();
            name(&provider, &verified(&provider, &keys, &token, Some("n"))?)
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
