//! A table of many runs, for a terminal and as a page that leads to the report of each.

use std::fmt::{self, Write as _};
use std::path::{Path, PathBuf};

use super::{class, escaped, head};
use crate::verdict::Holds;

/// See the module.
pub(crate) struct Runs {
    pub(crate) title: &'static str,
    /// The headings: of the verdict, of the name, and of each cell.
    pub(crate) columns: &'static [&'static str],
    pub(crate) lines: Vec<Run>,
}

/// One line.
pub(crate) struct Run {
    pub(crate) holds: Holds,
    pub(crate) name: String,
    /// Where its own report is.
    pub(crate) folder: Option<PathBuf>,
    pub(crate) cells: Vec<String>,
}

impl Runs {
    /// The page, as it lies in `dir`.
    pub(crate) fn page(&self, dir: &Path) -> String {
        let mut page = head(self.title) + "<table class=\"runs\"><thead><tr>";
        // Writing to a string can't fail.
        for column in self.columns {
            let _ = write!(page, "<th>{}", escaped(column));
        }
        page += "</thead><tbody>";
        for run in &self.lines {
            let _ = write!(page, "<tr><td class=\"{0}\">{0}<th scope=\"row\">", class(run.holds));
            let name = escaped(&run.name);
            match run.folder.as_ref().and_then(|folder| folder.strip_prefix(dir).ok()) {
                Some(folder) => {
                    let _ = write!(page, "<a href=\"{}/report.html\">{name}</a>", escaped(&folder.to_string_lossy()));
                }
                None => page += &name,
            }
            for cell in &run.cells {
                let _ = write!(page, "<td>{}", escaped(cell));
            }
        }
        page + "</tbody></table></main></html>\n"
    }
}

impl fmt::Display for Runs {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut lines = vec![self.columns.to_vec()];
        for run in &self.lines {
            lines.push([run.holds.word(), &run.name].into_iter().chain(run.cells.iter().map(String::as_str)).collect());
        }
        let width = |column| lines.iter().filter_map(|line| line.get(column)).map(|cell: &&str| cell.len()).max();
        for line in &lines {
            let mut text = String::new();
            for (column, cell) in line.iter().enumerate() {
                write!(text, "{cell:<0$}  ", width(column).unwrap_or_default())?;
            }
            writeln!(out, "{}", text.trim_end())?;
        }
        Ok(())
    }
}
