// Ranks the pages of the manual and the items of the API for a query, with BM25. A page need not have every word: rare
// words count more than common ones, and words in a heading more than words in the text.

// biome-ignore-all lint/correctness/noUnusedVariables: `search.js` uses `Ranking`

/** @typedef {[address: string, heading: string, text: string]} Section */
/** @typedef {Map<string, number>} Meaning the terms that can stand for one term of a query, each with its weight */

/**
 * @typedef {object} SearchText written by `xtask/src/book/search.rs`
 * @property {Section[][]} pages
 * @property {Section[]} items of the API
 * @property {[address: string, text: string][]} links from the pages
 * @property {string} synonyms
 */

/**
 * The weights of a query's terms. A subject is a word that some heading has, or that has synonyms. A phrase is a pair of
 * words that has synonyms.
 */
const WEIGHTS = { name: 2, phrase: 1.3, subject: 1, word: 0.6, filler: 0.3, pair: 0.25 };

/** What a term is worth in place of the reader's own. A gap is another word between the two words of a phrase. */
const SUBSTITUTES = { address: 1.2, synonym: 0.9, guess: 0.8, gap: 0.7 };

/** The weights of the places in which a term can stand. `links` are the texts of the links to a section. */
const PLACES = { text: 1, heading: 1.5, parentHeading: 0.5, links: 0.7, title: 1.5, page: 0.7 };

/** In characters. */
const EXCERPT_LENGTH = 200;

/** Words that stand in many questions without being their subject. */
const FILLERS = new Set(
  readTerms(`ability able add after allow also always anymore best better between bug case correctly doc documentation
  error example expected feat feature fix get guide handle help idea implement improve issue like make need new not only
  option possible possibility practice problem properly proposal provide question really request right seems set side
  still support sure trying understand use using want way while without work wrong
  centrifugo centrifuge js nodejs phoenix pusher realtime socket socketio socketioxide soketi tokio tungstenite
  websocket wingbeat ws`).stems,
);

/** Words with which readers report a fault. */
const FAULTS = new Set(
  readTerms(`400 403 404 426 502 503 break broken bug crash disconnect error fail failure lose lost missing never no not
  problem random stuck unexpected wrong`).stems,
);

/** The page that answers most reports of a fault, and the factor for its score. Its title matches none of them. */
const PAGE_OF_FAULTS = { address: "troubleshooting.html", factor: 1.3 };

/** A list of texts in which terms can be looked up. */
class Field {
  /** @type {Map<string, number[]>} for each term, the number of each text that has it, once for each time */
  #texts = new Map();
  /** The length of each text, compared with the average. */
  #lengths;

  /** @param {Terms[][]} texts each in several pieces */
  constructor(texts) {
    for (const [text, pieces] of texts.entries()) {
      for (const { stems, pairs, names } of pieces) {
        for (const term of stems.concat(pairs, names)) {
          const known = this.#texts.get(term);
          if (known) known.push(text);
          else this.#texts.set(term, [text]);
        }
      }
    }
    const lengths = texts.map((pieces) => pieces.reduce((sum, { stems }) => sum + stems.length, 0));
    const average = lengths.reduce((sum, length) => sum + length, 0) / lengths.length;
    this.#lengths = lengths.map((length) => length / (average || 1));
  }

  /** @param {string} term */
  has(term) {
    return this.#texts.has(term);
  }

  /**
   * Returns a function that gives the score of a text. Of a meaning's terms, the best one counts fully, and the others
   * count a little.
   * @param {Meaning[]} meanings
   * @param {Field} rarities the field that says which terms are rare
   */
  scores(meanings, rarities) {
    /** @type {Map<number, number>} */
    const scores = new Map();
    for (const meaning of meanings) {
      /** @type {Map<number, number>} */
      const best = new Map();
      for (const [term, weight] of meaning) {
        const worth = weight * rarities.rarity(term);
        for (const [text, count] of this.#counts(term)) {
          const score = (worth * 2 * count) / (count + 0.5 + 0.5 * (this.#lengths[text] ?? 1));
          const before = best.get(text) ?? 0;
          best.set(text, Math.max(score, before) + 0.25 * Math.min(score, before));
        }
      }
      for (const [text, score] of best) scores.set(text, (scores.get(text) ?? 0) + score);
    }
    return (/** @type {number} */ text) => scores.get(text) ?? 0;
  }

  /**
   * This is flatter than in plain BM25, because the rarest word of a whole question is often beside the point.
   * @param {string} term
   */
  rarity(term) {
    return Math.log((this.#lengths.length + 1) / (this.#counts(term).size + 0.5)) ** 0.6;
  }

  /** @param {string} term */
  #counts(term) {
    /** @type {Map<number, number>} */
    const counts = new Map();
    for (const text of this.#texts.get(term) ?? []) counts.set(text, (counts.get(text) ?? 0) + 1);
    return counts;
  }
}

/**
 * The address of a page or a section is a term of its own, so that a synonym can lead there.
 * @param {string[]} addresses
 * @returns {Terms}
 */
function termsOfAddresses(addresses) {
  return { words: [], stems: [], pairs: [], names: addresses };
}

/** The pages of the manual. The score of a page is that of its best section, its title, and its whole text. */
class PageIndex {
  /** @param {SearchText} searchText */
  constructor({ pages, links }) {
    const titles = pages.map((sections) => sections[0]?.[1] ?? "");
    const sectionsOfPages = pages.map((sections, page) =>
      sections.map(([address, headings, text], i) => {
        const [heading = "", parent = ""] = headings.split(" › ").reverse();
        const pageAddresses = i === 0 ? [address.replace(/#.*/, "")] : [];
        const addresses = [address, ...pageAddresses];
        const terms = {
          address: termsOfAddresses([address]),
          pageAddress: termsOfAddresses(pageAddresses),
          heading: readTerms(heading),
          parent: readTerms(parent),
          text: readTerms(text),
          links: links.filter(([target]) => addresses.includes(target)).map(([, text]) => readTerms(text)),
        };
        return { page, address, title: i === 0 ? heading : `${titles[page]} › ${heading}`, text, terms };
      }),
    );
    this.sections = sectionsOfPages.flat();
    const terms = this.sections.map(({ terms }) => terms);
    this.fields = {
      text: new Field(terms.map(({ address, pageAddress, heading, text }) => [address, pageAddress, heading, text])),
      heading: new Field(terms.map(({ address, heading }) => [address, heading])),
      parentHeading: new Field(terms.map(({ parent }) => [parent])),
      links: new Field(terms.map(({ links }) => links)),
      title: new Field(sectionsOfPages.map(([first]) => (first ? [first.terms.pageAddress, first.terms.heading] : []))),
      page: new Field(sectionsOfPages.map((sections) => sections.flatMap(({ terms }) => [terms.heading, terms.text]))),
    };
    this.words = terms.flatMap(({ heading, text }) => heading.words.concat(text.words, text.names));
  }

  /**
   * The best section of each page that matches, in the order of the pages' scores.
   * @param {Meaning[]} meanings
   * @param {boolean} isFault whether the query reports a fault
   */
  rank(meanings, isFault) {
    const sumOf = (/** @type {(keyof typeof PLACES)[]} */ ...places) => {
      const parts = places.map((place) => ({ place, score: this.fields[place].scores(meanings, this.fields.text) }));
      return (/** @type {number} */ i) => parts.reduce((sum, { place, score }) => sum + PLACES[place] * score(i), 0);
    };
    const [ofSection, ofPage] = [sumOf("text", "heading", "parentHeading", "links"), sumOf("title", "page")];
    const scored = this.sections.map((section, i) => {
      const factor = isFault && section.address.startsWith(PAGE_OF_FAULTS.address) ? PAGE_OF_FAULTS.factor : 1;
      return { ...section, score: factor * (ofSection(i) + ofPage(section.page)) };
    });
    const ranked = scored.filter(({ score }) => score > 0).sort((a, b) => b.score - a.score);
    return ranked.filter(({ page }, i) => ranked.findIndex((section) => section.page === page) === i);
  }
}

/** The items of the API. */
class ItemIndex {
  /** @param {SearchText} searchText */
  constructor({ items }) {
    this.items = items.map(([address, path, text]) => ({ address, title: `API › ${path}`, text, key: keyOf(path) }));
    const terms = items.map(([, path, text]) => ({ path: readTerms(path), text: readTerms(text) }));
    this.paths = new Field(terms.map(({ path }) => [path]));
    this.texts = new Field(terms.map(({ path, text }) => [path, text]));
    this.words = terms.flatMap(({ path }) => path.words.concat(path.names));
  }

  /**
   * The items that match. Those whose name is the whole query come first.
   * @param {Meaning[]} meanings
   * @param {string} query
   */
  rank(meanings, query) {
    const [ofPath, ofText] = [this.paths.scores(meanings, this.texts), this.texts.scores(meanings, this.texts)];
    const key = keyOf(query);
    return this.items
      .map((item, i) => ({ ...item, isNamed: item.key.endsWith(key), score: ofPath(i) + ofText(i) }))
      .filter(({ isNamed, score }) => isNamed || score > 0)
      .sort((a, b) => Number(b.isNamed) - Number(a.isNamed) || b.score - a.score);
  }
}

/**
 * The form in which a query is compared with the end of an item's path: `.withHistory()` gives `::withhistory`.
 * @param {string} path
 */
function keyOf(path) {
  const names = path.replace(/[_`!]|\(.*/g, "").trim().replace(/^\w*\./, "").split("::");
  return `::${names.slice(-2).join("::").toLowerCase()}`;
}

/**
 * Reads `synonyms.txt`: for each term of a reader, the terms and addresses of the manual.
 * @param {string[]} lines
 */
function readSynonyms(lines) {
  const termOf = (/** @type {string} */ entry) => {
    if (entry.includes(".md")) return entry.trim().replace(".md", ".html");
    const { names, stems } = readTerms(entry);
    return names[0] ?? stems.join(" ");
  };
  /** @type {Map<string, string[]>} */
  const synonyms = new Map();
  for (const line of lines) {
    const [theirs = [], ours = []] = line.split("=").map((side) => side.split(",").map(termOf));
    for (const term of theirs) synonyms.set(term, [...(synonyms.get(term) ?? []), ...ours]);
  }
  return synonyms;
}

/** The search over pages and items. */
class Ranking {
  /** @param {SearchText} searchText */
  constructor(searchText) {
    this.pages = new PageIndex(searchText);
    this.items = new ItemIndex(searchText);
    const lines = searchText.synonyms.split("\n").filter((line) => /^[^#].*=/.test(line));
    this.synonyms = readSynonyms(lines);
    const { words, names } = readTerms(lines.join());
    this.vocabulary = [...new Set(words.concat(names, this.pages.words, this.items.words))];
  }

  /**
   * The best pages, with a few items of the API among them.
   * @param {string} query
   */
  search(query) {
    const { stems, names } = readTerms(query);
    const meanings = this.#meanings(query);
    const isFault = stems.some((term) => FAULTS.has(term));
    const [pages, items] = [this.pages.rank(meanings, isFault), this.items.rank(meanings, query)];
    const named = items.filter(({ isNamed }) => isNamed).length;
    // Pages explain more than the docs of an item, so they come first, unless they lack the name that the reader typed.
    // A name with synonyms is from another library, so an item with that name is probably unrelated.
    const namesOnPages = pages.slice(0, 3).flatMap(({ terms }) => terms.heading.names.concat(terms.text.names));
    const isOnPages =
      names.every((name) => namesOnPages.includes(name) || this.synonyms.has(name)) &&
      stems.every((term) => this.#isKnown(term));
    const first = isOnPages ? 0 : Math.min(named, 2);
    const rest = items.slice(first, Math.min(Math.max(named, 2), 10));
    const found = [...items.slice(0, first), ...pages.slice(0, 4), ...rest, ...pages.slice(4, 12)];
    return found.map(({ address, title, text }) => ({ address, title, excerpt: this.#excerpt(text, meanings) }));
  }

  /** @param {string} term */
  #isKnown(term) {
    return this.pages.fields.text.has(term) || this.synonyms.has(term);
  }

  /** @param {string} query */
  #meanings(query) {
    const { words, stems, pairs, names } = readTerms(query);
    const weightOf = (/** @type {string} */ term) => {
      // A small number is usually part of a version.
      if (FILLERS.has(term) || /^\d\d?$/.test(term)) return WEIGHTS.filler;
      return this.pages.fields.heading.has(term) || this.synonyms.has(term) ? WEIGHTS.subject : WEIGHTS.word;
    };
    const isTyping = /\w$/.test(query);
    // A word counts once, even if the query repeats it.
    const ofWords = [...new Set(stems)].map((term) => {
      const word = words[stems.indexOf(term)] ?? "";
      const guesses = this.#guesses(term, word, isTyping && term === stems[stems.length - 1]).map(stem);
      return this.#meaning(term, weightOf(term), weightOf(term), guesses.length > 0 ? guesses : this.#halves(word));
    });
    const ofPairs = pairs.map((pair) => {
      const weight = WEIGHTS.pair * Math.min(...pair.split(" ").map(weightOf));
      return this.#meaning(pair, weight, WEIGHTS.phrase, []);
    });
    const ofPairsWithGap = stems.slice(2).map((last, i) => {
      return this.#meaning(`${stems[i]} ${last}`, 0, SUBSTITUTES.gap * WEIGHTS.phrase, []);
    });
    const ofNames = names.map((name) => {
      const guesses = this.#guesses(name, name, isTyping);
      return this.#meaning(name, WEIGHTS.name, WEIGHTS.name, guesses);
    });
    return [...ofWords, ...ofPairs, ...ofPairsWithGap, ...ofNames];
  }

  /**
   * A term and the guesses for it, with their synonyms.
   * @param {string} term
   * @param {number} weight
   * @param {number} weightOfSynonyms
   * @param {string[]} guesses
   */
  #meaning(term, weight, weightOfSynonyms, guesses) {
    /** @type {Meaning} */
    const meaning = new Map();
    for (const variant of [...guesses, term]) {
      const certainty = variant === term ? 1 : SUBSTITUTES.guess;
      meaning.set(variant, certainty * weight);
      for (const synonym of this.synonyms.get(variant) ?? []) {
        const worth = certainty * weightOfSynonyms * this.#worthOfSynonym(variant, synonym);
        meaning.set(synonym, Math.max(worth, meaning.get(synonym) ?? 0));
      }
    }
    return meaning;
  }

  /**
   * Each address is rare, but it counts only as much as the reader's term would in the heading there. Otherwise a common
   * word with an address would outweigh the rest of the query.
   * @param {string} term
   * @param {string} synonym
   */
  #worthOfSynonym(term, synonym) {
    if (!synonym.includes(".html")) return SUBSTITUTES.synonym;
    const { text } = this.pages.fields;
    return (SUBSTITUTES.address * text.rarity(term)) / text.rarity(synonym);
  }

  /**
   * The words that the reader may mean by an unknown word: longer ones while they type it, or else similar ones.
   * @param {string} term
   * @param {string} word
   * @param {boolean} isUnfinished
   */
  #guesses(term, word, isUnfinished) {
    if (this.#isKnown(term)) return [];
    const longer = isUnfinished ? this.vocabulary.filter((known) => known.startsWith(word)) : [];
    if (longer.length > 0 || word.length < 6) return longer;
    return this.vocabulary.filter((known) => isSimilar(word, known, word.length < 11 ? 1 : 2));
  }

  /**
   * The terms of an unknown word that consists of two known ones, such as `ratelimit`.
   * @param {string} word
   */
  #halves(word) {
    if (this.#isKnown(stem(word))) return [];
    for (let cut = 3; cut <= word.length - 4; cut++) {
      const halves = [word.slice(0, cut), word.slice(cut)].map(stem);
      if (halves.every((half) => this.#isKnown(half))) return [halves.join(" "), ...halves];
    }
    return [];
  }

  /**
   * The paragraph or row that matches best. A long one starts at its best sentence, and is cut.
   * @param {string} text
   * @param {Meaning[]} meanings
   */
  #excerpt(text, meanings) {
    const fromBest = (/** @type {string[]} */ parts) => {
      const field = new Field(parts.map((part) => [readTerms(part)]));
      const scores = [...parts.keys()].map(field.scores(meanings, this.pages.fields.text));
      return parts.slice(scores.indexOf(Math.max(...scores)));
    };
    const [line = ""] = fromBest(text.split("\n"));
    const excerpt = line.length > EXCERPT_LENGTH ? fromBest(line.split(/(?<=[.?;]) /)).join(" ") : line;
    return excerpt.length > EXCERPT_LENGTH ? excerpt.slice(0, EXCERPT_LENGTH).replace(/\s*\S*$/, " …") : excerpt;
  }
}
