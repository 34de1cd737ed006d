//! Checks the links, anchors and pictures of the built book. mdBook names some anchors differently from a code host.

use std::collections::BTreeMap;

use super::sources::COPIES;
use crate::html;

/// The wrong links of `pages`, which has the HTML of each page by its file name. `read` returns any file of the
/// book. The step `documents` checks the anchors in the other files of the repository.
pub(super) fn faults(pages: &BTreeMap<String, String>, read: impl Fn(&str) -> Option<String>) -> Vec<String> {
    let (mut faults, mut files) = (Vec::new(), BTreeMap::new());
    for (name, page) in pages {
        let links = html::attributes(page, "href").chain(html::attributes(page, "src"));
        for link in links.filter(|link| !link.contains("://") && !link.starts_with("mailto:")) {
            let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
            let file = if file.is_empty() { name } else { file };
            let target = files.entry(file).or_insert_with(|| read(file)).as_ref();
            let has_anchor = |page: &String| html::attributes(page, "id").any(|id| id == anchor);
            if file.starts_with('/') || file.contains("../") || target.is_none() {
                faults.push(format!("{name}: expected a link to a file of the book, found {link}"));
            } else if !anchor.is_empty() && !file.starts_with(COPIES) && !target.is_some_and(has_anchor) {
                faults.push(format!("{name}: expected a heading of {file}, found #{anchor}"));
            }
        }
    }
    faults
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn links_must_lead_to_files_and_anchors_of_the_book() {
        for (html, count) in [
            (r##"<a href="b.html#there"><a id="here" href="#here"><img src="a.png"><a href="https://none">"##, 0),
            (r##"<a href="#there"><a href="b.html#here">"##, 2),
            (r#"<a href="api/c.html#there"><a href="api/c.html#method.gone">"#, 1),
            (r#"<a href="none.html"><img alt="a" src="none.png">"#, 2),
            (r#"<img src="../a.png"><img src="/a.png">"#, 2),
        ] {
            let pages = [("a.html".to_owned(), html.to_owned())].into();
            let read = |file: &str| match file {
                "a.html" => Some(html.to_owned()),
                _ => (!file.contains("none")).then(|| "<h2 id=\"there\">".to_owned()),
            };
            assert_eq!(faults(&pages, read).len(), count, "{html}");
        }
    }
}
