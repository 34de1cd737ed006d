//! Checks the decoder of Redis's replies. What it accepts, the Redis library reads in the same way. The result does not
//! depend on how the input is split.

use redis::Value;

use crate::replies::ReplyDecoder;

/// The input: the reply to one command.
pub fn redis_replies(data: &[u8]) {
    let whole = decode(data, data.len().max(1));
    for step in [1, 7] {
        assert_eq!(decode(data, step), whole, "in pieces of {step} bytes");
    }
    if let Ok(Some(replies)) = whole {
        assert_eq!(replies, [redis::parse_redis_value(data).expect("the library accepts it")]);
    }
}

fn decode(data: &[u8], step: usize) -> Result<Option<Vec<Value>>, ()> {
    let mut decoder = ReplyDecoder::new(1);
    let mut used = 0;
    for start in (0..data.len()).step_by(step) {
        let end = data.len().min(start + step);
        let mut rest = &data[used..end];
        if let Some(replies) = decoder.decode(&mut rest).map_err(drop)? {
            return Ok(Some(replies));
        }
        used = end - rest.len();
    }
    Ok(None)
}
