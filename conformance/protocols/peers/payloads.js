// Test messages of many sizes, around the limits of frame headers, buffers and compression windows.

const SIZES = [0, 1, 20, 125, 126, 127, 511, 512, 1023, 4096, 16383, 16384, 32768, 65535, 65536, 200_000, 1 << 20];

const WORDS = ["größe", "水", "κόσμε", "🐦", "hello", "wing", "beat", "and", "the", "a", "river", "Übung", "naïve", "1729"];

/** Pseudo-random numbers, the same in each run. */
function* chance() {
  for (let state = 0x9e3779b9; ; ) {
    state ^= state << 13;
    state ^= state >>> 17;
    state ^= state << 5;
    yield state >>> 0;
  }
}

/** Text that compresses like ordinary text, with characters of all lengths in UTF-8. */
function text(size) {
  const numbers = chance();
  let whole = "";
  while (whole.length < size) whole += `${WORDS[numbers.next().value % WORDS.length]} `;
  let border = size;
  // Do not cut between the two halves of a surrogate pair.
  if (whole.charCodeAt(border) >= 0xdc00 && whole.charCodeAt(border) < 0xe000) border -= 1;
  return whole.slice(0, border);
}

/** Bytes that do not compress. */
function noise(size) {
  const numbers = chance();
  return Uint8Array.from({ length: size }, () => numbers.next().value);
}

/** Strings, and byte arrays that compress well or badly. */
export function messages() {
  return SIZES.flatMap((size) => [text(size), noise(size), new Uint8Array(size).fill(7)]);
}
