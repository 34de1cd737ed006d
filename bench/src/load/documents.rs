//! JSON like that of real applications, for measuring compression. The messages differ from each other: a processor
//! learns the branches of a repeated message, and then compresses it much faster than a new one.

use std::io;

use fastrand::Rng;

use super::prose;

/// Common words of a team's chat, the most frequent first.
const WORDS: &str = "the I to a it you is that and in we for of on this have be can just not do with so but if was are \
    will my what at me like think know there should now all get one yes no about up out thanks when or they from how \
    would see need did good time as an some then has let look today still back more here going really could been \
    meeting tomorrow please work new make sure which maybe right after because well want only too your already \
    release customer branch review before build again looks great deploy server problem morning update change \
    error minutes something anyone first other yesterday working version database question ticket design page found \
    fixed failing production staging everyone lunch coffee weekend Friday Monday afternoon sorry actually probably \
    different number people report merged check started finished waiting running broken email invoice account login \
    password settings dashboard screenshot document feedback proposal budget schedule interview office holiday train \
    late early important quickly exactly remember forgot understand explain suggest prefer agree decided discuss \
    migration timeout latency memory request response browser mobile Android payment checkout subscription upgrade \
    rollback incident monitoring alert certificate expired permissions notification translation marketing contract \
    München café naïve größer 👍 🎉 😅 🙏";
const NAMES: [&str; 12] = [
    "Amara Okafor",
    "Ben Carter",
    "Chen Wei",
    "Diego Martínez",
    "Elif Yılmaz",
    "Fatima Noor",
    "Grace Kim",
    "Hannah Schröder",
    "Ivan Petrov",
    "Jonas Berg",
    "Keiko Tanaka",
    "Liam O'Brien",
];
const SYMBOLS: [(&str, u32); 5] =
    [("BTC-USD", 6_432_150), ("ETH-USD", 341_275), ("SOL-USD", 14_820), ("BTC-EUR", 5_918_400), ("LTC-USD", 8_455)];

/// A kind of JSON document.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Document {
    /// The trades of an exchange: equal keys, and numbers that change a little.
    Trades,
    /// The messages of a chat: random ids, names, and common words, which are not all ASCII.
    Chat,
    /// The same messages, each with a few consecutive sentences of the manual.
    Prose,
}

impl Document {
    /// All kinds.
    pub const ALL: [Self; 3] = [Self::Trades, Self::Chat, Self::Prose];
    /// The sizes that are measured, in bytes. ws compresses no message below 1 KiB.
    pub const SIZES: [usize; 4] = [1 << 10, 4 << 10, 16 << 10, 64 << 10];

    /// The name of the kind in tables.
    pub fn name(self) -> &'static str {
        match self {
            Self::Trades => "trades",
            Self::Chat => "chat",
            Self::Prose => "prose",
        }
    }

    /// Different documents of `size` bytes each, 2 MiB in all. They are the same in each run. Each is a list that is
    /// cut off at that size.
    pub fn samples(self, size: usize) -> io::Result<Vec<String>> {
        let mut random = Rng::with_seed(size as u64);
        let words = Vec::from_iter(WORDS.split_whitespace());
        let sentences = if self == Self::Prose { prose::sentences()? } else { Vec::new() };
        let mut sample = || {
            let mut id = random.u64(100_000_000..900_000_000);
            let mut millis = random.u64(1_790_000_000_000..1_800_000_000_000);
            let mut text = String::from("[");
            while text.len() < size {
                id += 1;
                text += &match self {
                    Self::Trades => trade(&mut random, id, &mut millis),
                    Self::Chat => chat_message(&mut random, &mut millis, |random| common_words(random, &words)),
                    Self::Prose => chat_message(&mut random, &mut millis, |random| passage(random, &sentences)),
                };
            }
            while text.len() > size {
                text.pop();
            }
            let padding = " ".repeat(size - text.len());
            text + &padding
        };
        Ok((0..(2 << 20) / size).map(|_| sample()).collect())
    }
}

fn trade(random: &mut Rng, id: u64, millis: &mut u64) -> String {
    *millis += random.u64(..40);
    let (symbol, cents) = SYMBOLS[skewed(random, SYMBOLS.len())];
    let price = f64::from(cents + random.u32(..300)) / 100.0;
    let size = skewed(random, 50_000) as f64 / 1e4;
    let side = if random.bool() { "buy" } else { "sell" };
    format!(
        r#"{{"type":"trade","trade_id":{id},"symbol":"{symbol}","price":"{price:.2}","size":"{size:.4}","side":"{side}","time":{millis}}},"#
    )
}

fn chat_message(random: &mut Rng, millis: &mut u64, body: impl FnOnce(&mut Rng) -> String) -> String {
    *millis += random.u64(..90_000);
    let id = random.u64(..);
    let user = skewed(random, NAMES.len());
    let name = NAMES[user];
    let body = serde_json::Value::from(body(random));
    let likes = skewed(random, 4);
    format!(
        r#"{{"id":"{id:016x}","user":{{"id":{},"name":"{name}"}},"body":{body},"likes":{likes},"sent_at":{millis}}},"#,
        1000 + 37 * user
    )
}

fn common_words(random: &mut Rng, words: &[&str]) -> String {
    let word_count = 3 + skewed(random, 60);
    Vec::from_iter((0..word_count).map(|_| words[skewed(random, words.len())])).join(" ")
}

/// One to six consecutive sentences.
fn passage(random: &mut Rng, sentences: &[String]) -> String {
    let count = 1 + skewed(random, 6);
    sentences[random.usize(..sentences.len() - count)..][..count].concat()
}

/// A number below `count`. Small ones are frequent, as the first words of a language are (Zipf's law).
fn skewed(random: &mut Rng, count: usize) -> usize {
    let rank = ((count + 1) as f64).powf(random.f64()) as usize;
    rank.clamp(1, count) - 1
}

#[cfg(test)]
mod tests {
    use flate2::{Compress, Compression, FlushCompress};
    use wingbeat_websocket::MessageKind;
    use wingbeat_websocket::deflate::{DeflateConfig, DeflatePool};

    use super::*;

    /// A flush ends with four bytes that are not sent.
    fn zlib_bytes(message: &[u8]) -> usize {
        let mut deflated = Vec::with_capacity(2 * message.len());
        Compress::new(Compression::new(3), false).compress_vec(message, &mut deflated, FlushCompress::Sync).unwrap();
        deflated.len() - 4
    }

    /// This is the price of the fast encoder.
    #[test]
    fn no_document_compresses_to_over_a_tenth_more_than_with_zlib_at_level_3() {
        const FRAME_HEADER_BYTES: usize = 4;
        let mut pool = DeflatePool::new(DeflateConfig::DEFAULT);
        for document in Document::ALL {
            for size in Document::SIZES {
                for text in document.samples(size).unwrap() {
                    let mut frame = Vec::new();
                    assert!(pool.encode_server_frame(MessageKind::Text, text.as_bytes(), 15, &mut frame));
                    let ours = frame.len() - FRAME_HEADER_BYTES;
                    let zlib = zlib_bytes(text.as_bytes());
                    assert!(ours * 10 <= zlib * 11, "{document:?} of {size} bytes: {ours} bytes, and {zlib} with zlib");
                }
            }
        }
    }
}
