//! Edits that were made without a worktree. They are simply how the cluster differs from the trunk, so they end when
//! the trunk has them too.

use std::collections::{BTreeMap, BTreeSet};

use zyflow_api::v1::git_request::Advance;
use zyflow_api::v1::git_response::Pending;
use zyflow_checkout::new_block;
use zyflow_machine::command::FileUpdate;
use zyflow_machine::id::RecordId;
use zyflow_machine::record::TrunkFile;
use zyflow_machine::view::View;

use crate::file::{File, placed, print};
use crate::project::ASIDE;
use crate::{Project, Result};

/// Bytes of texts in one response. Further edits are listed once these are merged.
const BYTES_MAX: usize = 8 << 20;

impl<V: View> Project<'_, V> {
    pub(crate) fn pending(&self) -> Result<Vec<Pending>, V> {
        let ignored = zyflow_checkout::repo::Ignores::new(&self.trunk.ignores);
        let (mut all, mut bytes) = (Vec::new(), 0);
        for &id in self.catalog()?.keys() {
            let file = self.file(id)?;
            let text = print(file.shared_lines());
            let path = file.path.clone().map(|path| {
                if path.starts_with(ASIDE) && file.is_from_git() { file.overlay.path.clone() } else { path }
            });
            let path = path.filter(|path| file.overlay.is_on_trunk || !(text.is_empty() || ignored.contains(path)));
            let pending = Pending { path, text, ..on_trunk(&file) };
            if pending.path != pending.trunk_path || pending.path.is_some() && pending.text != pending.trunk_text {
                bytes += pending.text.len() + pending.trunk_text.len();
                if bytes > BYTES_MAX {
                    break;
                }
                all.push(pending);
            }
        }
        Ok(all)
    }

    /// How the files of a commit differ from the recorded trunk.
    pub(crate) fn preview(&self, advance: &Advance) -> Result<Vec<Pending>, V> {
        let is_last = advance.trunk.as_ref().is_some_and(|trunk| !trunk.is_partial);
        let mut all: Vec<_> = self.removed_by(advance)?.iter().filter(|_| is_last).map(on_trunk).collect();
        for (path, text) in advance.files.iter().filter_map(|file| Some((&file.path, file.text.as_ref()?))) {
            let old = on_trunk(&self.on_trunk(path)?.unwrap_or_default());
            all.extend((old.trunk_text != *text).then(|| Pending {
                path: Some(path.clone()),
                text: text.clone(),
                ..old
            }));
        }
        Ok(all)
    }

    pub(crate) fn discard(&mut self, changes: &[u64]) -> Result<(), V> {
        for id in changes.iter().copied().map(RecordId::from_u64).collect::<BTreeSet<_>>() {
            if self.catalog()?.contains_key(&id) {
                let mut file = self.file(id)?;
                let is_kept = file.overlay.is_on_trunk || !file.overlay.drafts.is_empty();
                file.path = is_kept.then(|| self.free_path(&file, &file.overlay.path)).transpose()?;
                self.push(reset(file));
            }
        }
        Ok(())
    }
}

fn on_trunk(file: &File) -> Pending {
    let trunk_path = file.overlay.is_on_trunk.then(|| file.overlay.path.clone());
    Pending {
        change: file.id.map_or(0, RecordId::to_u64),
        trunk_path,
        trunk_text: print(&file.trunk),
        ..Pending::default()
    }
}

/// Restores the trunk's text, and keeps each draft after the trunk line that it follows.
fn reset(mut file: File) -> FileUpdate {
    let positions: BTreeMap<_, _> = file.trunk.iter().zip(1..).map(|(line, position)| (line.id, position)).collect();
    let mut target: BTreeMap<(usize, usize), _> = (1..).map(|position| (position, 0)).zip(&file.trunk).collect();
    let mut anchor = 0;
    for (line, nth) in file.lines.iter().zip(1..) {
        anchor = positions.get(&line.id).copied().unwrap_or(anchor);
        target.extend(file.overlay.drafts.contains(&line.id).then_some(((anchor, nth), line)));
    }
    let target = placed(target.into_values());
    file.rewrite(target);
    let lines = file.shared_lines().map(|line| (line.id, new_block(&line.block))).collect();
    FileUpdate { trunk: file.overlay.is_on_trunk.then_some(TrunkFile { lines }), ..file.finish() }
}
