//! Reads the HTML of mdBook and rustdoc. Both quote each attribute and escape `<` in text, so no parser is needed.

/// `&` must be escaped first, and restored last.
const ENTITIES: [(&str, &str); 4] = [("&", "&amp;"), ("<", "&lt;"), (">", "&gt;"), ("\"", "&quot;")];

/// The values of the attribute `name` in all tags.
pub(crate) fn attributes<'h>(html: &'h str, name: &str) -> impl Iterator<Item = &'h str> {
    let start = format!(" {name}=\"");
    html.split('<').skip(1).filter_map(move |tag| tag.split('>').next()?.split_once(&start)?.1.split('"').next())
}

/// The part of `page` that is inside its element `name`, which has no attributes. Empty if there is no such element.
pub(crate) fn inside<'h>(page: &'h str, name: &str) -> &'h str {
    let rest = page.split_once(&format!("<{name}>")).map(|(_, rest)| rest);
    rest.and_then(|rest| rest.split_once(&format!("</{name}>"))).map_or("", |(inside, _)| inside)
}

/// The text without tags. Each paragraph, item, row of a table and block of code is one line.
pub(crate) fn text(html: &str) -> String {
    let mut text = String::new();
    for part in html.split('<') {
        let (tag, rest) = part.split_once('>').unwrap_or(("", part));
        text += match tag {
            "/p" | "/li" | "/tr" | "/pre" => "\n",
            "/td" | "/th" => " · ",
            _ => "",
        };
        text += &rest.replace('\n', " ");
    }
    let lines = text.lines().map(|line| line.trim_matches([' ', '·'])).filter(|line| !line.is_empty());
    let lines: Vec<String> = lines.map(|line| line.split_whitespace().collect::<Vec<_>>().join(" ")).collect();
    ENTITIES.iter().rev().fold(lines.join("\n"), |text, (char, entity)| text.replace(entity, char))
}

/// Makes text safe to use in an element or in the value of an attribute.
pub(crate) fn escape(text: &str) -> String {
    ENTITIES.iter().fold(text.to_owned(), |text, (char, entity)| text.replace(char, entity))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_tags_have_attributes() {
        let html = r#"<img alt="" src="a"><code data-src="b">&lt;script src="c"&gt;</code><script src="d">"#;
        assert_eq!(attributes(html, "src").collect::<Vec<_>>(), ["a", "d"]);
    }

    #[test]
    fn text_has_a_line_for_each_block() {
        let html = "<p>a\n  <code>Vec&lt;u8&gt;</code></p>\n<tr><td>b</td><td>&amp;lt;</td></tr>";
        assert_eq!(text(html), "a Vec<u8>\nb · &lt;");
        assert_eq!(text(&escape("<a href=\"&lt;\">")), "<a href=\"&lt;\">");
    }
}
