//! The page, its script and its styles, which are part of the program.

use axum::Router;
use axum::http::{StatusCode, header};
use axum::routing::get;

use crate::Web;

/// Path, type and text of each file.
#[cfg(console)]
const FILES: &[(&str, &str, &str)] = &[
    ("/", "text/html; charset=utf-8", include_str!("../console/src/index.html")),
    ("/icon.svg", "image/svg+xml", include_str!("../console/src/icon.svg")),
    ("/main.js", "text/javascript; charset=utf-8", include_str!(concat!(env!("ZYFLOW_CONSOLE"), "/main.js"))),
    ("/main.css", "text/css; charset=utf-8", include_str!(concat!(env!("ZYFLOW_CONSOLE"), "/main.css"))),
];

#[cfg(not(console))]
const FILES: &[(&str, &str, &str)] = &[];

/// What to tell people, where this program was built without the page.
#[must_use]
pub fn left_out() -> Option<&'static str> {
    cfg!(not(console))
        .then_some("This node was built without the web console. Install a package, or build it with `./x install`.")
}

pub(crate) fn router() -> Router<Web> {
    if let Some(message) = left_out() {
        return Router::new().route("/", get((StatusCode::NOT_IMPLEMENTED, message)));
    }
    FILES.iter().fold(Router::new(), |router, &(path, kind, text)| {
        router.route(path, get(([(header::CONTENT_TYPE, kind)], text)))
    })
}
