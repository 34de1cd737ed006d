// A virtual list: only visible lines have elements. All lines have the same height.

/**
 * Returns the range of visible lines.
 * @param {number} top scroll position in pixels
 * @param {number} height visible height in pixels
 * @param {number} lineHeight
 * @param {number} count of all lines
 * @returns {[number, number]} the first visible line, and the one after the last
 */
export function visible(top, height, lineHeight, count) {
  const first = Math.min(Math.max(Math.floor(top / lineHeight), 0), count);
  return [first, Math.min(Math.ceil((top + height) / lineHeight), count)];
}

/**
 * @typedef {object} Drawing
 * @property {() => number} count of all lines
 * @property {() => HTMLElement} make creates the element for a line
 * @property {(line: HTMLElement, index: number) => void} draw shows the line with this index in the element
 * @property {() => void} [followed] the list starts or stops following its end
 * @property {() => void} [resized] the size of the list has changed
 */

export class List {
  /** Whether the list scrolls to its end when lines are added. */
  #follows;
  /** @type {HTMLElement[]} from top to bottom */
  #elements = [];
  #first = 0;
  #isDue = false;
  /** The last scroll position. */
  #top = 0;
  #lineHeight = 0;
  #scroller;
  #body;
  #drawing;

  /**
   * @param {HTMLElement} scroller
   * @param {HTMLElement} body the element for the lines, below the sticky headings inside the scroller
   * @param {Drawing} drawing
   * @param {boolean} [follows]
   */
  constructor(scroller, body, drawing, follows = false) {
    this.#scroller = scroller;
    this.#body = body;
    this.#drawing = drawing;
    this.#follows = follows;
    // Clip the body. Otherwise the elements of removed lines would extend the scrollable height until they are moved.
    body.style.overflow = "clip";
    scroller.addEventListener("scroll", () => this.#handleScroll(), { passive: true });
    new ResizeObserver(() => {
      this.#lineHeight = 0;
      drawing.resized?.();
      this.refresh();
    }).observe(scroller);
  }

  get follows() {
    return this.#follows;
  }

  set follows(follows) {
    if (follows === this.#follows) return;
    this.#follows = follows;
    this.#drawing.followed?.();
    if (follows) this.refresh();
  }

  /** The number of lines that fit into the visible area. */
  get page() {
    return Math.max(Math.floor(this.#height / (this.#lineHeight || 1)), 1);
  }

  get #height() {
    return this.#scroller.clientHeight - this.#body.offsetTop;
  }

  /** Redraws the list in the next animation frame. Several calls cause one redraw. */
  refresh() {
    if (this.#isDue) return;
    this.#isDue = true;
    requestAnimationFrame(() => {
      this.#isDue = false;
      this.#paint();
    });
  }

  /**
   * Call this after lines were removed from the front: the remaining ones keep their place on the screen.
   * @param {number} lines
   */
  shift(lines) {
    if (!this.#follows && lines > 0) this.#scrollTo(this.#scroller.scrollTop - lines * this.#lineHeight);
    this.refresh();
  }

  /** Scrolls until a line and its neighbours are visible. @param {number} index */
  reveal(index) {
    if (this.#lineHeight === 0) this.#paint();
    const [top, bottom] = [(index - 1) * this.#lineHeight, (index + 2) * this.#lineHeight];
    const { scrollTop } = this.#scroller;
    if (top < scrollTop) this.#scrollTo(top);
    else if (bottom > scrollTop + this.#height) this.#scrollTo(bottom - this.#height);
    this.#paint();
  }

  /** @param {number} top */
  #scrollTo(top) {
    this.#scroller.scrollTop = top;
    this.#top = this.#scroller.scrollTop;
  }

  /** Scrolling up stops following the end. Scrolling back to the end starts it again. */
  #handleScroll() {
    const { scrollTop, scrollHeight, clientHeight } = this.#scroller;
    if (scrollTop < this.#top) this.follows = false;
    else if (scrollTop > this.#top && scrollHeight - clientHeight - scrollTop < 2) this.follows = true;
    this.#top = scrollTop;
    this.refresh();
  }

  #paint() {
    const count = this.#drawing.count();
    if (this.#lineHeight === 0 && !this.#measure()) return;
    this.#body.style.height = `${count * this.#lineHeight}px`;
    if (this.#follows) this.#scrollTo(this.#scroller.scrollHeight);
    const [first, end] = visible(this.#scroller.scrollTop, this.#height, this.#lineHeight, count);
    this.#turn(first);
    while (this.#elements.length > end - first) this.#elements.pop()?.remove();
    while (this.#elements.length < end - first) {
      const line = this.#drawing.make();
      this.#elements.push(line);
      this.#body.append(line);
    }
    for (const [index, line] of this.#elements.entries()) {
      line.style.transform = `translateY(${(first + index) * this.#lineHeight}px)`;
      this.#drawing.draw(line, first + index);
    }
  }

  /**
   * Reorders the elements after scrolling, so that each line that is still visible keeps its element. Otherwise the
   * user's text selection would be lost.
   * @param {number} first
   */
  #turn(first) {
    const by = first - this.#first;
    this.#first = first;
    if (Math.abs(by) >= this.#elements.length) return;
    if (by > 0) {
      const above = this.#elements.splice(0, by);
      this.#elements.push(...above);
      this.#body.append(...above);
    } else if (by < 0) {
      const below = this.#elements.splice(by);
      this.#elements.unshift(...below);
      this.#body.prepend(...below);
    }
  }

  /**
   * Measures the height of a line. Returns `false` while the list is hidden, because hidden elements have no height.
   */
  #measure() {
    const line = this.#drawing.make();
    this.#body.append(line);
    this.#lineHeight = line.getBoundingClientRect().height;
    line.remove();
    return this.#lineHeight > 0;
  }
}
