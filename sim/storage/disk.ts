import { containerLabels, type Volume } from "../../src/agent/runtime/index.ts";
import type { StorageContext } from "./context.ts";

/** A volume or host path. The object outlives its deletion, so the oracle knows what it held. */
export type Directory = {
  /** The volume's name or the path. */
  readonly source: string;
  /** The name by which the operator knows it: the service key for an anonymous volume. */
  readonly name: string;
  readonly host: string;
  readonly inode: number;
  /** The contents. Each write is a unique number. */
  readonly writes: Set<number>;
  readonly volume: Volume | undefined;
  isDeleted: boolean;
};

export function describeDirectory({ name, host, writes }: Directory): string {
  return `${name} on ${host} [${[...writes]}]`;
}

/** The directories of one host, or of the file server. */
export class Disk {
  /** Includes the deleted ones. */
  readonly history: Directory[] = [];
  readonly #context: StorageContext;
  readonly #host: string;

  constructor(context: StorageContext, host: string) {
    this.#context = context;
    this.#host = host;
  }

  get directories(): readonly Directory[] {
    return this.history.filter(({ isDeleted }) => !isDeleted);
  }

  find(source: string): Directory | undefined {
    return this.history.find((each) => each.source === source && !each.isDeleted);
  }

  /** Creates the directory if it is missing, as a container engine does. */
  ensure(source: string, definition: Partial<Volume> = {}): Directory {
    const found = this.find(source);
    if (found !== undefined) return found;
    const defaults = {
      name: source,
      driver: "local",
      options: {},
      labels: {},
      mountpoint: `/volumes/${source}`,
    };
    const directory: Directory = {
      source,
      name: definition.labels?.[containerLabels.service] ?? source,
      host: this.#host,
      inode: this.#context.serial(),
      writes: new Set(),
      volume: source.startsWith("/") ? undefined : { ...defaults, ...definition },
      isDeleted: false,
    };
    this.history.push(directory);
    this.#context.trace.line(() => `${this.#host} creates ${source}`);
    return directory;
  }

  delete(directory: Directory): void {
    this.#context.trace.line(() => `DELETED ${describeDirectory(directory)}`);
    directory.isDeleted = true;
  }
}
