//! The open details of a frame or connection.

use wingbeat::inspector::hooks::Connection;

use super::super::details::{DetailsView, ScrollPane, connection};
use super::super::frame_details::FrameDetails;
use super::super::keys::Motion;
use super::super::layout::Layout;
use super::super::theme::Theme;

/// The frame or connection whose details are open.
#[derive(Debug)]
pub(in super::super) enum DetailsSubject {
    Frame(Box<FrameDetails>),
    Connection(Box<Connection>),
}

/// The open details, formatted for the current view and width.
#[derive(Debug)]
pub(in super::super) struct DetailsPane {
    pub(in super::super) subject: DetailsSubject,
    pub(in super::super) pane: ScrollPane,
    /// The drawing of the frame header, if it has its own area.
    pub(in super::super) header: ScrollPane,
    /// The view and the widths for which the text was formatted.
    written: Option<(DetailsView, u16, Option<u16>)>,
}

impl DetailsPane {
    pub(in super::super) fn new(subject: DetailsSubject) -> Self {
        Self { subject, pane: ScrollPane::default(), header: ScrollPane::default(), written: None }
    }

    /// If the pane shows a connection, replaces it by its current state from `known`.
    pub(in super::super) fn update(&mut self, known: &[Connection]) {
        if let DetailsSubject::Connection(connection) = &mut self.subject
            && let Some(now) = known.iter().find(|now| now.id == connection.id)
            && *now != **connection
        {
            **connection = now.clone();
            self.written = None;
        }
    }

    pub(in super::super) fn step(&mut self, motion: Motion) {
        self.pane.step(motion);
    }

    /// Fits the details into their areas of the screen. Formats the text again only if the content, the view or a width
    /// has changed.
    pub(in super::super) fn fit(&mut self, view: DetailsView, layout: &Layout, theme: Theme) {
        let width = layout.pane.width;
        let header_width = layout.header.map(|header| header.width);
        let format = Some((view, width, header_width));
        if self.written != format {
            self.written = format;
            let lines = match &self.subject {
                DetailsSubject::Frame(details) => view.lines(details, width.into(), theme),
                DetailsSubject::Connection(known) => connection(known, width.into(), theme),
            };
            self.pane.replace(lines);
            if let Some(width) = header_width
                && let DetailsSubject::Frame(details) = &self.subject
            {
                self.header.replace(DetailsView::Header.lines(details, width.into(), theme));
            }
        }
        self.pane.fit(layout.pane.height.into());
        self.header.fit(layout.header.map_or(0, |header| header.height.into()));
    }
}
