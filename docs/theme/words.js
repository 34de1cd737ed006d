// Turns text into the terms that the search compares. The manual, the synonyms and the reader's query all pass through
// `readTerms`.

// biome-ignore-all lint/correctness/noUnusedVariables: the other scripts use these functions

/** Words that say nothing about a subject. */
const STOP_WORDS = new Set(
  `a about am an and any anyone are as at be been being but by can could d did do does doing for from had has have how i
  if in into is it its just ll m may me might must my of on or our please re s shall should so some than that the their
  them then there these they this those to us ve via was we were what when where whether which why will with would
  you your`.split(/\s+/),
);

/** @type {[RegExp, string][]} Gives words with several spellings one, and keeps the names of products in one piece. */
const SPELLINGS = [
  [/\b(?:(?:ca|wo|do|does|did|is|are)n'?t|cannot|unable)\b|n't\b/gi, " not"],
  [/\b(?:log|sign)(?:s|g?ed|g?ing)?[ -](in|out)\b/gi, "log$1"],
  [/\btim(?:e|es|ed|ing)[ -]out\b/gi, "timeout"],
  [/\b(socket|engine)[. -]?io\b/gi, "$1io"],
  [/\bweb[ -]?socket/gi, "websocket"],
  [/\bweb[ -]?hook/gi, "webhook"],
  [/\bhttp\/2\b/gi, "http2"],
  [/\bre-(?=\w)/gi, "re"],
  [/\bweb[ -]?assembly/gi, "wasm"],
  [/\b(?:postgresql|pg)\b/gi, "postgres"],
  [/\b(java|type)script\b/gi, "$1script"],
  [/\bnode\.?js\b/gi, "nodejs"],
  // A name such as `push/3` is that of a function in Elixir.
  [/(?<=[a-z!?])\/\d\b(?!\.\d)/g, " arity"],
  // These methods are stop words, so they count only as a part of a name.
  [/\b(io|socket|channel)\.(in|of|on|to)\b/g, "$1_$2"],
];

/** Words whose stem would be that of an unrelated word, such as `publication` and `public`. */
const WHOLE_WORDS = /^(?:cors|exception|publication|role|setting|statement|stats)(?=s?$)/;

/** The parts of `with_history`, `withHistory`, `HTTPServer` and `WINGBEAT_MEMORY`. */
const PARTS = /\p{Lu}{2,}s?\p{N}*(?!\p{Ll})|\p{Lu}?[\p{Ll}\p{Lo}\p{N}]+|\p{Lu}/gu;

/**
 * Cuts the ending off a word, so that `expire`, `expired` and `expiration` become equal.
 * @param {string} word in lower case
 */
function stem(word) {
  return word.match(WHOLE_WORDS)?.[0] ?? word
    .replace(/(?<=..)ie[sd]$/, "y")
    .replace(/(?<=..[^su])s$/, "")
    .replace(/(?<=[aeiouy].*)(?<=...)(?:ing|(?<!e)ed)$/, "")
    .replace(/(?<=.{5})ly$|(?<=.{4})ment$/, "")
    .replace(/(?<=.{4})(?:ation|ate?|(?<=[st])ion)$/, "")
    .replace(/(?<=...)e$/, "")
    .replace(/(?<=..)([^aeious\d])\1$/, "$1")
    .replace(/(?<=...)is$/, "iz");
}

/**
 * @typedef {object} Terms
 * @property {string[]} words in lower case, without stop words; a name such as `with_history` gives its parts
 * @property {string[]} stems of these words
 * @property {string[]} pairs of stems that follow each other
 * @property {string[]} names that have several parts, whole: `withhistory`, `routeoptions::new`, `--history`
 */

/** @type {Map<string, string>} A cache, because most words stand in the manual many times. */
const stemsOfWords = new Map();

/**
 * @param {string} text
 * @returns {Terms}
 */
function readTerms(text) {
  let spelled = text.replaceAll("’", "'");
  for (const [pattern, spelling] of SPELLINGS) spelled = spelled.replace(pattern, spelling);
  const words = (spelled.match(PARTS) ?? []).map((part) => part.toLowerCase()).filter((word) => !STOP_WORDS.has(word));
  const stems = words.map((word) => {
    if (!stemsOfWords.has(word)) stemsOfWords.set(word, stem(word));
    return stemsOfWords.get(word) ?? word;
  });
  const compounds = (spelled.match(/\w+/g) ?? []).filter((name) => /[a-z\d][A-Z]|[^_]_+[^_]/.test(name));
  const settings = compounds.filter((name) => /^with_[a-z]+_/.test(name)).map((name) => name.slice("with_".length));
  const paths = Array.from(spelled.matchAll(/\b\w+(?=(::\w+))/g), ([type, member]) => type + member);
  const options = spelled.match(/(?<![\w-])--[a-z][\w-]*/g) ?? [];
  return {
    words,
    stems,
    pairs: stems.slice(1).map((second, i) => `${stems[i]} ${second}`),
    names: [...compounds, ...settings, ...paths, ...options].map((name) => name.replaceAll("_", "").toLowerCase()),
  };
}

/**
 * Whether at most `typos` missing, added, wrong or swapped letters turn one word into the other.
 * @param {string} one
 * @param {string} other
 * @param {number} typos
 * @returns {boolean}
 */
function isSimilar(one, other, typos) {
  if (one === other) return true;
  if (typos === 0 || Math.abs(one.length - other.length) > typos) return false;
  if (one[0] === other[0]) return isSimilar(one.slice(1), other.slice(1), typos);
  const skips = [[1, 0], [0, 1], [1, 1], ...(one[0] === other[1] && one[1] === other[0] ? [[2, 2]] : [])];
  return skips.some(([i, j]) => isSimilar(one.slice(i), other.slice(j), typos - 1));
}
