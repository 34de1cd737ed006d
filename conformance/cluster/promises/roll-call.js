// Finds out that a topic is calm: each member sends a message, and all members receive these. If a member fails or is
// refused meanwhile, the roll call begins again.

export class RollCall {
  /** The topic and what it waits for, for an error message. */
  name = "";
  /** @type {{ since: number, sent: import("./judge.js").Sent[] } | undefined} */
  #round;
  #topic;
  #servers;

  /** @param {import("./topic.js").Topic} topic @param {import("./servers.js").Servers} servers */
  constructor(topic, servers) {
    this.#topic = topic;
    this.#servers = servers;
  }

  /** Takes the next step, and returns whether the roll call has succeeded. */
  async advance() {
    const obstacle = await this.#obstacle();
    this.name = `${this.#topic.name} (${obstacle})`;
    return !obstacle;
  }

  async #obstacle() {
    const { kind, members } = this.#topic;
    const absent = members.find(({ isJoined }) => !isJoined);
    if (absent) return `${absent.client.name} is not joined; its last refusal: ${absent.refusals.at(-1) ?? "none"}`;

    this.#round ??= { since: performance.now(), sent: this.#topic.sendFromAll() };
    const { since, sent } = this.#round;
    const disturbed = members.find((member) => member.hasSeen("join", since) || member.hasSeen("gap", since));
    const refusal = sent.find(({ refusal }) => refusal)?.refusal;
    if (disturbed || refusal) {
      this.#round = undefined;
      return disturbed ? `${disturbed.client.name} has joined again, or got a gap` : `a push was refused: ${refusal}`;
    }

    for (const message of sent) {
      const lacking = members.find((member) => !member.has(message));
      if (lacking) return `${lacking.client.name} lacks ${message.n} of ${message.sender}`;
      if (kind !== "plain" && !message.confirmedAt) return `${message.sender} has no reply to ${message.n}`;
    }
    const saved = kind === "room" ? await this.#servers.saved(this.#topic) : undefined;
    return saved && !sent.every(({ n }) => saved.includes(n)) ? "the room is not saved" : undefined;
  }
}
