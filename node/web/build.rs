//! Takes the bundled console from the folder in `ZYFLOW_CONSOLE`, which `./x` makes with npm. Without it the program is built without the page.

fn main() {
    println!("cargo::rerun-if-env-changed=ZYFLOW_CONSOLE");
    println!("cargo::rustc-check-cfg=cfg(console)");
    if std::env::var_os("ZYFLOW_CONSOLE").is_some() {
        println!("cargo::rustc-cfg=console");
    } else {
        println!("cargo::warning=the web console is left out: `./x install` bundles it, with Node.js and npm");
    }
}
