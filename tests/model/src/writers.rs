//! What people, tools and backups do to a file.

use std::collections::BTreeSet;
use std::path::Path;

use zyflow_checkout::KnownText;
use zyflow_checkout::watch::Hint;
use zyflow_spec::{Encoding, decode, encode};

use super::book::{Hand, line, tokens, words};
use super::day::NOTHING;
use super::exemptions::Exemption;
use super::script::{Edit, EditKind, Style, Verb};
use super::site::{Handle, ROOT, Site};
use super::{PATH, path};

/// How a checkout writes its file.
pub(super) fn encoding(noise: u64) -> Encoding {
    Encoding {
        bom: noise.is_multiple_of(5),
        crlf: (noise / 5).is_multiple_of(3),
        final_newline: !(noise / 15).is_multiple_of(3),
        ..Encoding::default()
    }
}

impl Site {
    /// What somebody at this machine does.
    pub(super) fn act(&mut self, verb: Verb) {
        let is_own = matches!(verb, Verb::Open | Verb::Truncate | Verb::Part | Verb::Held(_));
        if self.is_midway() && !is_own {
            return;
        }
        if self.book.borrow().style == Style::Careful {
            return self.act_with_care(verb);
        }
        match verb {
            Verb::Save(edit) => {
                self.read();
                self.save(edit);
            }
            Verb::Stale(edit) => self.save(edit),
            Verb::Read => self.read(),
            Verb::Cross(edit) => self.crossing = Some(Verb::Stale(edit)),
            Verb::Meet(edit) => self.crossing = Some(Verb::Save(edit)),
            Verb::Amid(edit) => self.amid = Some((self.some_call(edit), Verb::Stale(edit))),
            Verb::Within(edit) => self.amid = Some((self.some_call(edit), Verb::Save(edit))),
            Verb::Cut(at) => self.cut(at),
            Verb::Paste(at) => self.paste(at),
            Verb::Open if self.is_midway() => {}
            Verb::Open => self.open(),
            Verb::Truncate => self.begin_to_write(0),
            Verb::Part => self.begin_to_write(1),
            Verb::Held(edit) => self.write_held(edit),
            Verb::Remove => self.remove_file(),
            Verb::Revert(back) => {
                self.read();
                self.put_back(back, true);
            }
            Verb::Restore(back) => self.put_back(back, false),
            Verb::Begin(work, at) => self.begin(work, at),
            Verb::End(at) => self.end(at),
            Verb::Hurry => self.is_in_a_hurry = true,
            other => self.git_act(other),
        }
    }

    /// A writer opens the file, reads it and keeps it open.
    pub(super) fn open(&mut self) {
        let buffer = self.text().unwrap_or_default();
        self.handle = self.inode().map(|inode| Handle { inode, buffer, is_midway: false });
    }

    /// That one writes into the file that it holds, wherever that is by now.
    pub(super) fn write_held(&mut self, edit: Edit) {
        let Some(mut handle) = self.handle.take() else { return };
        self.edit(Hand::Holder, &mut handle.buffer, edit);
        handle.buffer = self.sign(handle.buffer);
        handle.is_midway = false;
        let (inode, bytes) = (handle.inode, encode(&handle.buffer, self.habit));
        self.handle = Some(handle);
        self.write_inode(inode, bytes);
    }

    /// One of the next calls of the rules.
    pub(super) fn some_call(&self, edit: Edit) -> u64 {
        self.calls + u64::try_from(edit.at).unwrap() % 16
    }

    pub(super) fn is_midway(&self) -> bool {
        self.handle.as_ref().is_some_and(|handle| handle.is_midway)
    }

    /// Whoever holds a file open empties it, and writes this many thirds of the text for now.
    fn begin_to_write(&mut self, thirds: usize) {
        let Some(handle) = &mut self.handle else { return };
        handle.is_midway = true;
        let (inode, length) = (handle.inode, handle.buffer.len() * thirds / 3);
        let part = handle.buffer.chars().take(length).collect::<String>();
        let bytes = encode(&part, Encoding { final_newline: false, ..self.habit });
        // What is missing isn't overwritten: the rest is on its way.
        self.write(inode, bytes);
        self.hint_about(inode, false);
    }

    /// Whoever is in the middle of a save writes the rest.
    pub(super) fn go_on(&mut self) {
        if self.is_midway() {
            self.act(Verb::Held(NOTHING));
        }
    }

    /// The writer that holds a file open writes what it has and closes it.
    pub(super) fn finish(&mut self) {
        self.go_on();
        if let Some(handle) = self.handle.take() {
            self.hint_about(handle.inode, true);
        }
    }

    /// Whoever works here ends what they have begun, and nothing fails any more.
    pub(super) fn go_home(&mut self) {
        self.finish();
        self.act(Verb::Paste(0));
        self.act(Verb::Pop);
        (self.crossing, self.amid, self.falls_at) = (None, None, None);
    }

    /// Whoever still has a line in their clipboard pastes it, unless it is there. Whether anybody had one.
    pub(super) fn empty_clipboard(&mut self) -> bool {
        let had_one = self.clipboard.is_some();
        if had_one {
            self.paste(0);
            self.throw_clipboard_away();
        }
        had_one
    }

    pub(super) fn read(&mut self) {
        self.buffer = self.text().unwrap_or_default();
    }

    /// Changes the buffer and renames it into place.
    pub(super) fn save(&mut self, edit: Edit) {
        let mut buffer = std::mem::take(&mut self.buffer);
        self.edit(Hand::Saver, &mut buffer, edit);
        let text = self.sign(buffer);
        self.save_text(text);
    }

    fn save_text(&mut self, text: String) {
        let bytes = self.encoded(&text);
        if self.is_put_back {
            // Whoever saves over what git has just put there, at once, means to throw away what it lacks.
            let agreed = self.record().base().map(KnownText::text).unwrap_or_default();
            self.taken_away(&agreed, &text);
        }
        if self.record().agreed().is_none() {
            let mut book = self.book.borrow_mut();
            if book.style != Style::Plain {
                // At the first binding a line that is not recognised stays on both sides.
                book.may_repeat(Exemption::DuplicateWithoutBase, tokens(&text));
            }
        }
        self.buffer = text;
        self.replace_file(bytes);
    }

    /// A line is cut out and the file saved without it.
    fn cut(&mut self, at: usize) {
        if self.clipboard.is_some() || self.record().agreed().is_none() {
            return;
        }
        self.read();
        let mut lines: Vec<String> = self.buffer.split_inclusive('\n').map(str::to_owned).collect();
        if lines.is_empty() || !lines[at % lines.len()].starts_with("- [") {
            return;
        }
        let line = lines.remove(at % lines.len());
        {
            let book = &mut *self.book.borrow_mut();
            book.handled.extend(tokens(&line).map(|token| (self.at, token)));
            let is_accepted = tokens(&line).all(|token| book.accepted.contains(&token));
            if !book.is_bound || !is_accepted {
                // What is missing at the first binding of any checkout comes back, and is pasted as well; so may a line that was pulled elsewhere.
                book.may_repeat(Exemption::DuplicateWithoutBase, tokens(&line));
            }
        }
        self.clipboard = Some(line);
        self.save_text(lines.concat());
    }

    /// What lies in the clipboard may be lost from now on.
    pub(super) fn taken_away_for_good(&self) {
        self.book.borrow_mut().may_lose(Exemption::LostPaste, tokens(self.clipboard.as_deref().unwrap_or_default()));
    }

    /// The line that was cut out stands there again: what it said beyond that is thrown away.
    fn throw_clipboard_away(&mut self) {
        self.read();
        let line = self.clipboard.take().unwrap_or_default();
        self.taken_away(&line, &self.buffer.clone());
    }

    /// The line that was cut out is pasted, and the file saved.
    fn paste(&mut self, at: usize) {
        let Some(line) = self.clipboard.take() else { return };
        self.read();
        if tokens(&line).any(|token| tokens(&self.buffer).any(|there| there == token)) {
            // It is there, by an undo or from elsewhere: the writer waits whether it stays.
            self.clipboard = Some(line);
            return;
        }
        let mut lines: Vec<String> = self.buffer.split_inclusive('\n').map(str::to_owned).collect();
        let place = at % (lines.len() + 1);
        if place == lines.len()
            && let Some(last) = lines.last_mut().filter(|last| !last.ends_with('\n'))
        {
            last.push('\n');
        }
        lines.insert(outside_fence(&lines, place), line);
        self.save_text(lines.concat());
    }

    /// Other bytes under the name. Tokens that stood there and that nobody had looked at are lost by the writer's own act.
    pub(super) fn replace_file(&mut self, bytes: Vec<u8>) {
        self.overwritten(&self.text().unwrap_or_default(), &decode(&bytes).unwrap().0);
        super::trace(|| format!("{}: saved\n{}", self.at, decode(&bytes).unwrap().0));
        let inode = self.make(bytes);
        self.put(inode);
        self.hint_about(inode, true);
    }

    fn write_inode(&mut self, inode: usize, bytes: Vec<u8>) {
        let old = decode(&self.inodes[inode].bytes).unwrap().0;
        let new = decode(&bytes).unwrap().0;
        self.overwritten(&old, &new);
        let is_linked = self.inode() == Some(inode) || self.keep.values().any(|kept| *kept == inode);
        if !is_linked {
            // Another program took the file's name away: nobody will ever see this.
            self.overwritten(&new, "");
        }
        self.write(inode, bytes);
        self.hint_about(inode, false);
    }

    /// What is in the clipboard isn't lost yet.
    pub(super) fn overwritten(&self, old: &str, new: &str) {
        let clipboard = self.clipboard.as_deref().unwrap_or_default();
        self.book.borrow_mut().overwritten(old, &format!("{new}\n{clipboard}"));
    }

    /// Whoever writes `new` in the place of `old` means to take away what it lacks.
    pub(super) fn taken_away(&self, old: &str, new: &str) {
        let kept: BTreeSet<u64> = tokens(new).chain(tokens(self.clipboard.as_deref().unwrap_or_default())).collect();
        self.book.borrow_mut().deleted.extend(tokens(old).filter(|token| !kept.contains(token)));
    }

    fn remove_file(&mut self) {
        let record = self.record();
        if record.agreed().is_none() {
            // Before the first binding nothing is known that an old buffer could be told from.
            return;
        }
        let Some(text) = self.text() else { return };
        self.overwritten(&text, "");
        // Whoever deletes a file means all that is in it, and all that was agreed on about it.
        let agreed = record.base().map(KnownText::text).unwrap_or_default();
        let flying = record.flight.as_ref().and_then(|flight| flight.text.clone()).unwrap_or_default();
        self.book.borrow_mut().deleted.extend(tokens(&text).chain(tokens(&agreed)).chain(tokens(&flying)));
        self.take_name_away();
    }

    pub(super) fn take_name_away(&mut self) {
        self.names.remove(&path());
        self.hint(Hint::Touched(Path::new(ROOT).join(PATH)));
    }

    /// An older text comes back. `is_seen` = whoever does that has seen the newest; else only what is of this checkout.
    fn put_back(&mut self, back: usize, is_seen: bool) {
        let Some(index) = self.past.len().checked_sub(1 + back % self.past.len().max(1)) else { return };
        let bytes = self.past[index].clone();
        let text = decode(&bytes).unwrap().0;
        if !self.looked_at.contains(&text) {
            return;
        }
        let kept: BTreeSet<u64> = tokens(&text).collect();
        if let Some(now) = self.text() {
            let book = &mut *self.book.borrow_mut();
            let is_own = |token: &u64| is_seen || book.is_own(self.at, *token);
            let gone: Vec<u64> = tokens(&now).filter(|token| !kept.contains(token) && is_own(token)).collect();
            if is_seen {
                book.deleted.extend(gone);
            } else {
                book.may_lose(Exemption::LostByDiscarding, gone);
            }
        }
        self.buffer = text;
        self.replace_file(bytes);
    }

    fn edit(&self, hand: Hand, buffer: &mut String, edit: Edit) {
        let book = &mut *self.book.borrow_mut();
        let by = (self.at, hand);
        let mut lines: Vec<String> = buffer.split_inclusive('\n').map(str::to_owned).collect();
        let place = if lines.is_empty() { 0 } else { edit.at % lines.len() };
        match edit.kind {
            EditKind::Nothing => {}
            EditKind::Add => {
                let token = book.token(by);
                let number = lines.iter().filter_map(|line| number_of(line)).max().unwrap_or_default() + 1;
                lines.insert(outside_fence(&lines, place), line(token, number, book.style));
            }
            EditKind::Renumber => {
                book.touched.extend(tokens(buffer));
                renumber(&mut lines);
            }
            _ if lines.is_empty() || lines[place].starts_with("```") => {}
            EditKind::Tick => {
                book.touched.extend(tokens(&lines[place]));
                lines[place] = lines[place].replacen("[ ]", "[x]", 1);
            }
            // Words on a blank line would join two paragraphs into one block.
            EditKind::Reword if lines[place].trim().is_empty() => {}
            EditKind::Reword => {
                book.touched.extend(tokens(&lines[place]));
                let token = book.token(by);
                lines[place] = format!("{} t{token}\n", lines[place].trim_end_matches('\n'));
            }
            EditKind::Rewrite | EditKind::Delete
                if book.style == Style::Careful && !book.is_for(self.at, &lines[place]) => {}
            EditKind::Rewrite => {
                let token = tokens(&lines[place]).next().unwrap_or_default();
                book.touched.insert(token);
                let choice = token + u64::try_from(edit.at + self.writes).unwrap();
                lines[place] = format!("- [ ] t{token} {}\n", words(choice));
            }
            EditKind::Delete => {
                let line = lines.remove(place);
                book.deleted.extend(tokens(&line));
            }
            // A line that leaves a block of several lines is a deletion and an addition, so whole blocks move.
            EditKind::Move if !lines[place].starts_with("- [") => {}
            EditKind::Move => {
                let line = lines.remove(place);
                let to = (edit.at / 7) % (lines.len() + 1);
                lines.insert(outside_fence(&lines, to), line);
            }
        }
        *buffer = lines.concat();
    }
}

/// `place`, or the next one that isn't within a fence: a fence is one block, whose lines are words of it to a merge.
fn outside_fence(lines: &[String], place: usize) -> usize {
    let is_fence = |line: &&String| line.starts_with("```");
    if lines.iter().take(place).filter(is_fence).count() % 2 == 0 {
        return place;
    }
    let rest = lines.iter().skip(place).position(|line| is_fence(&line));
    rest.map_or(lines.len(), |rest| place + rest + 1)
}

/// 7 of `- [ ] 1.7 words`.
fn number_of(line: &str) -> Option<usize> {
    line.split_once("] 1.")?.1.split_once(' ')?.0.parse().ok()
}

/// `- [ ] 1.7 words` gets the number of its place.
fn renumber(lines: &mut [String]) {
    let mut number = 0;
    for line in lines {
        if let Some((lead, rest)) = line.split_once("] 1.")
            && let Some((_, words)) = rest.split_once(' ')
        {
            number += 1;
            *line = format!("{lead}] 1.{number} {words}");
        }
    }
}
