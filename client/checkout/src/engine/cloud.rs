//! Whether a cloud drive syncs a checkout too. It would carry the same edits to other machines a second time, late, and make copies of files that both
//! have changed.
//!
//! It is a guess from what such programs call their folder or leave in it, so it is told and stops nothing.

use std::path::Path;

/// What lies at the top of a synced folder, and whose it is. Not `.dropbox`: that is also the name of its settings, in the home.
const MARKS: [(&str, &str); 6] = [
    (".dropbox.cache", "Dropbox"),
    (".stfolder", "Syncthing"),
    (".nextcloudsync.log", "Nextcloud"),
    (".owncloudsync.log", "ownCloud"),
    (".tmp.driveupload", "Google Drive"),
    (".sync/IgnoreList", "Resilio Sync"),
];

/// What the path of a synced folder ends with, and whose it is.
const FOLDERS: [(&str, &str); 6] = [
    ("Dropbox", "Dropbox"),
    ("Nextcloud", "Nextcloud"),
    ("OneDrive", "OneDrive"),
    ("Google Drive", "Google Drive"),
    ("Library/Mobile Documents", "iCloud Drive"),
    ("Library/CloudStorage", "a cloud drive"),
];

/// What to tell of a checkout that lies in such a folder.
pub(super) fn warning(root: &Path) -> Option<String> {
    root.ancestors().find_map(|folder| {
        let marked = MARKS.iter().find(|(mark, _)| folder.join(mark).exists());
        let (_, drive) = marked.or_else(|| FOLDERS.iter().find(|(end, _)| folder.ends_with(end)))?;
        Some(format!(
            "{drive} seems to sync {} too, and may put old texts back: move the checkout out of it, or exclude it there",
            folder.display()
        ))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_synced_folder_is_known_by_its_name_or_by_what_lies_in_it() {
        let home = tempfile::tempdir().unwrap();
        for folder in [".dropbox", "shared/.stfolder"] {
            std::fs::create_dir_all(home.path().join(folder)).unwrap();
        }
        let told = |root: &str| warning(&home.path().join(root));
        assert!(told("shared/code/app").unwrap().starts_with("Syncthing"));
        assert!(told("OneDrive/app").unwrap().starts_with("OneDrive"));
        assert_eq!(told("work/MyDropbox"), None);
    }
}
