// Random numbers that depend only on a seed, so that a test can repeat its choices.

/** Returns a function that returns whole numbers below its argument (SplitMix32). @param {number} seed */
export function randomNumbers(seed) {
  let state = seed;
  return (/** @type {number} */ limit) => {
    state = (state + 0x9e3779b9) | 0;
    let bits = Math.imul(state ^ (state >>> 16), 0x21f0aaad);
    bits = Math.imul(bits ^ (bits >>> 15), 0x735a2d97);
    return ((bits ^ (bits >>> 15)) >>> 0) % limit;
  };
}
