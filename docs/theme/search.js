// The search field: loads the text of the manual, shows the results, and marks the reader's words. The query is only
// ever used as text, never as HTML.

(() => {
  const form = /** @type {HTMLFormElement} */ (document.querySelector("[role=search]"));
  const field = /** @type {HTMLInputElement} */ (form.querySelector("input"));
  const status = /** @type {HTMLElement} */ (form.querySelector("[role=status]"));
  const list = /** @type {HTMLElement} */ (form.querySelector("ol"));
  /** @type {Promise<Ranking | undefined> | undefined} */
  let loading;

  /** Loads the text once. After a failure, the next call tries again. */
  function load() {
    loading ??= new Promise((resolve) => {
      const script = Object.assign(document.createElement("script"), { src: "search-text.js" });
      script.onload = () => resolve(new Ranking(Reflect.get(window, "searchText")));
      script.onerror = () => {
        loading = undefined;
        resolve(undefined);
      };
      document.head.append(script);
    });
    return loading;
  }

  async function search() {
    const query = field.value;
    if (!query.trim()) return close();
    status.textContent = "Searching …";
    const ranking = await load();
    if (query !== field.value || !status.textContent) return;
    const results = ranking?.search(query) ?? [];
    list.replaceChildren(...results.map((result) => listItem(result, query)));
    list.parentElement?.scrollTo(0, 0);
    mark(list, query);
    const count = results.length === 1 ? "1 result" : `${results.length || "No"} results`;
    const failure = "The search could not be loaded. Check your connection.";
    status.textContent = ranking ? `${count} for “${query.trim()}”` : failure;
  }

  function close() {
    status.textContent = "";
    list.replaceChildren();
    remember("");
  }

  /**
   * Puts the query into the address, so that the button "Back" returns to its results.
   * @param {string} query
   */
  function remember(query) {
    const url = new URL(location.href);
    if (query) url.searchParams.set("search", query);
    else url.searchParams.delete("search");
    if (url.href !== location.href) history.replaceState(null, "", url);
  }

  /**
   * @param {{ address: string, title: string, excerpt: string }} result
   * @param {string} query
   */
  function listItem({ address, title, excerpt }, query) {
    const link = document.createElement("a");
    const url = new URL(address, location.href);
    url.searchParams.set("highlight", query);
    link.href = url.href;
    link.append(Object.assign(document.createElement("strong"), { textContent: title }), " ", excerpt);
    const item = document.createElement("li");
    item.append(link);
    return item;
  }

  /**
   * Marks the words of a query without changing the elements. Old browsers mark nothing.
   * @param {Element} root
   * @param {string} query
   */
  function mark(root, query) {
    if (!CSS.highlights) return;
    const { stems, names } = readTerms(query);
    // The parts of a name are too common to mark.
    const isOneName = names.length > 0 && !/\s/.test(query.trim());
    const terms = new Set(isOneName ? names : stems.filter((term) => !FILLERS.has(term)));
    const highlight = new Highlight();
    const texts = document.createTreeWalker(root, NodeFilter.SHOW_TEXT);
    for (let text = texts.nextNode(); text; text = texts.nextNode()) {
      for (const { 0: word, index } of text.textContent?.matchAll(/--[\w-]+|\w+/g) ?? []) {
        const found = readTerms(word);
        if (!found.stems.concat(found.names).some((term) => terms.has(term))) continue;
        const [startOffset, endOffset] = [index, index + word.length];
        highlight.add(new StaticRange({ startContainer: text, startOffset, endContainer: text, endOffset }));
      }
    }
    CSS.highlights.set("found", highlight);
  }

  field.addEventListener("focus", load);
  field.addEventListener("input", search);
  field.addEventListener("click", search);
  list.addEventListener("click", () => remember(field.value));
  form.addEventListener("submit", async (event) => {
    event.preventDefault();
    await search();
    list.querySelector("a")?.click();
  });

  for (const type of ["pointerdown", "focusin"]) {
    addEventListener(type, ({ target }) => target instanceof Node && !form.contains(target) && close());
  }

  addEventListener("keydown", (event) => {
    if (event.altKey || event.ctrlKey || event.metaKey || event.isComposing) return;
    const stops = [field, ...list.querySelectorAll("a")];
    const at = stops.findIndex((stop) => stop.matches(":focus"));
    if (event.key === "Escape") {
      stops[at]?.blur();
      close();
      CSS.highlights?.clear();
    } else if (at !== 0 && ["/", "s"].includes(event.key)) {
      event.preventDefault();
      field.focus();
      field.select();
      search();
    } else if (at >= 0 && ["ArrowDown", "ArrowUp"].includes(event.key)) {
      event.preventDefault();
      stops[event.key === "ArrowDown" ? at + 1 : at - 1]?.focus();
    }
  });

  const parameters = new URLSearchParams(location.search);
  const [query, highlight] = ["search", "highlight"].map((name) => parameters.get(name)?.slice(0, field.maxLength));
  const article = document.querySelector("article");
  if (highlight && article) mark(article, highlight);
  if (query) {
    field.value = query;
    field.focus();
    search();
  }
})();
