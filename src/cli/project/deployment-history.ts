// Remembers under which names this user has deployed a folder.

import { statSync } from "node:fs";
import { UserState } from "../../client/deploy/user-state.ts";
import type { Session } from "../session/session.ts";

/**
 * The namespaces of one cluster that were deployed from one folder. The folder is known by its
 * inode, so a renamed folder keeps its history, and a copy or a fresh checkout has none.
 */
export class DeploymentHistory {
  readonly #state: UserState;
  readonly #key: string;

  constructor(environment: Session["environment"], clusterId: string, folder: string) {
    this.#state = new UserState(environment, "deployments");
    const stats = statSync(folder, { bigint: true, throwIfNoEntry: false });
    // File systems reuse the inode numbers of deleted folders.
    this.#key = `${clusterId} ${stats ? `${stats.ino} ${stats.birthtimeNs}` : folder}`;
  }

  /** Returns all namespaces, or those that were last deployed from these Compose files. */
  listNamespaces(files?: readonly string[]): readonly string[] {
    return this.#state
      .listNames(this.#key)
      .filter((name) => files === undefined || this.#state.read(this.#key, name) === files.join());
  }

  remember(namespace: string, files: readonly string[]): void {
    this.#state.write(this.#key, namespace, files.join());
  }
}
