import { TextDecoder } from "#platform";

/** A block of a stream of server-sent events. In a heartbeat, all fields are empty. */
export interface Event {
  name: string;
  id: string;
  data: string;
}

/** Splits a stream, whose lines end with LF or CRLF, into events. */
export class Parser {
  readonly #decoder = new TextDecoder();
  #line = "";
  #pending: Event = { name: "", id: "", data: "" };

  /** Yields the events that the chunk completes. */
  *feed(chunk: Uint8Array): Generator<Event> {
    const ends = this.#decoder.decode(chunk, { stream: true }).split("\n");
    const rest = ends.pop();
    for (const end of ends) {
      const line = (this.#line + end).replace(/\r$/, "");
      const [, field, value = ""] = line.match(/^([^:]*):? ?(.*)/s) ?? [];
      this.#line = "";
      if (field === "event") this.#pending.name = value;
      if (field === "id") this.#pending.id = value;
      if (field === "data") this.#pending.data += `\n${value}`;
      if (line) continue;
      yield { ...this.#pending, data: this.#pending.data.slice(1) };
      this.#pending = { name: "", id: "", data: "" };
    }
    this.#line += rest;
  }
}
