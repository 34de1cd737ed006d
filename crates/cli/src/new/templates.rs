//! The templates of new projects.
//!
//! Both kinds of project use the templates in the folder `shared`. A line there that begins with `{{plain}}` or
//! `{{typescript}}` is written only to projects of that kind.

/// Paths of files in a project, with their templates.
type Templates = &'static [(&'static str, &'static str)];

/// The manifest's template is not called `Cargo.toml`, because cargo would treat its folder as a package.
const SHARED: Templates = &[
    ("Cargo.toml", include_str!("shared/manifest.toml")),
    (".cargo/config.toml", include_str!("shared/config.toml")),
    (".gitignore", include_str!("shared/gitignore")),
    ("src/login.rs", include_str!("shared/login.rs")),
    ("src/main.rs", include_str!("shared/main.rs")),
    ("src/user_socket.rs", include_str!("shared/user_socket.rs")),
];

const PLAIN: Templates = &[
    ("README.md", include_str!("plain/README.md")),
    ("src/page.rs", include_str!("plain/page.rs")),
    ("src/page/app.css", include_str!("shared/page/app.css")),
    ("src/page/app.js", include_str!("plain/page/app.js")),
    ("src/page/index.html", include_str!("shared/page/index.html")),
    ("src/chat_channel.rs", include_str!("plain/chat_channel.rs")),
];

const TYPESCRIPT: Templates = &[
    ("README.md", include_str!("typescript/README.md")),
    ("build.rs", include_str!("typescript/build.rs")),
    ("package.json", include_str!("typescript/package.json")),
    ("page/index.html", include_str!("shared/page/index.html")),
    ("page/src/app.css", include_str!("shared/page/app.css")),
    // In the new project, `npm run types` generates this file again from the Rust types.
    ("page/src/channels.ts", include_str!("typescript/page/src/channels.ts")),
    ("page/src/login.ts", include_str!("typescript/page/src/login.ts")),
    ("page/src/main.ts", include_str!("typescript/page/src/main.ts")),
    ("page/src/view.ts", include_str!("typescript/page/src/view.ts")),
    ("src/page.rs", include_str!("typescript/page.rs")),
    ("src/chat_channel.rs", include_str!("typescript/chat_channel.rs")),
    ("src/types.rs", include_str!("typescript/types.rs")),
    ("tsconfig.json", include_str!("typescript/tsconfig.json")),
    ("vite.config.ts", include_str!("typescript/vite.config.ts")),
];

/// A kind of project.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ProjectKind {
    /// A page in JavaScript, without a build step.
    Plain,
    /// A page in TypeScript, which Vite builds.
    TypeScript,
}

impl ProjectKind {
    /// Path and template of each file, with only the lines for this kind.
    pub(super) fn templates(self) -> impl Iterator<Item = (&'static str, String)> {
        let (templates, own, other) = match self {
            Self::Plain => (PLAIN, "{{plain}}", "{{typescript}}"),
            Self::TypeScript => (TYPESCRIPT, "{{typescript}}", "{{plain}}"),
        };
        SHARED.iter().chain(templates).map(move |(path, template)| {
            let lines = template.split_inclusive('\n').filter(|line| !line.starts_with(other));
            (*path, lines.map(|line| line.strip_prefix(own).unwrap_or(line)).collect())
        })
    }
}
