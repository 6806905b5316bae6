// Stores what the CLI remembers between commands, in the user's state directory.

import { hash } from "node:crypto";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { DeployContext } from "../../api/client/deploy-context.ts";
import { createDirectorySync, writeFileAtomicSync } from "../../lib/io/atomic-file.ts";

/**
 * Texts by key and name. Each is a small file, so that concurrent commands need no lock. IO errors
 * are ignored, because a deploy must also work without a writable home directory.
 */
export class UserState {
  readonly #directory: string | undefined;

  constructor({ XDG_STATE_HOME, HOME }: DeployContext["environment"], subject: string) {
    const state = XDG_STATE_HOME || (HOME && join(HOME, ".local/state"));
    this.#directory = state ? join(state, "skein", subject) : undefined;
  }

  read(key: string, name: string): string | undefined {
    const text = this.#use((directory) =>
      readFileSync(join(directory, fileName(key, name)), "utf8"),
    );
    return text || undefined;
  }

  write(key: string, name: string, text: string): void {
    if ((this.read(key, name) ?? "") === text) return;
    this.#use((directory) => {
      createDirectorySync(directory);
      writeFileAtomicSync(join(directory, fileName(key, name)), text, { isShared: true });
    });
  }

  listNames(key: string): readonly string[] {
    const ending = fileName(key, "");
    return (this.#use((directory) => readdirSync(directory)) ?? [])
      .filter((file) => file.endsWith(ending))
      .map((file) => file.slice(0, -ending.length));
  }

  #use<T>(use: (directory: string) => T): T | undefined {
    if (this.#directory === undefined) return undefined;
    try {
      return use(this.#directory);
    } catch {
      return undefined;
    }
  }
}

function fileName(key: string, name: string): string {
  return `${name}-${hash("sha256", key).slice(0, 16)}`;
}
