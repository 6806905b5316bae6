// A bounded store of one time per client, for rate limits and session affinity.

/** A client's bucket is kept until at least this many other clients have been seen. */
export const trackedClientsMin = 32_768;

/** An unknown bucket holds 0. */
export interface Buckets {
  update(key: string, change: (timeMs: number) => number): void;
}

export class RecentBuckets implements Buckets {
  #recent = new Map<string, number>();
  #earlier = new Map<string, number>();

  update(key: string, change: (timeMs: number) => number): void {
    this.#recent.set(key, change(this.#recent.get(key) ?? this.#earlier.get(key) ?? 0));
    if (this.#recent.size >= trackedClientsMin)
      [this.#earlier, this.#recent] = [this.#recent, new Map()];
  }
}
