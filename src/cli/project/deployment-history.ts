// Remembers which folder this user last deployed to which cluster and namespace.

import { hash } from "node:crypto";
import { readdirSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { createDirectorySync, writeFileAtomicSync } from "../../lib/io/atomic-file.ts";

export type Deployment = {
  readonly folder: string;
  readonly namespace: string;
  readonly clusterId: string;
};

/**
 * Stores one small file per entry, so that concurrent commands need no lock. The history only feeds
 * warnings, so IO errors are ignored.
 */
export class DeploymentHistory {
  readonly #directory: string | undefined;

  constructor({ XDG_STATE_HOME, HOME }: NodeJS.ProcessEnv) {
    const state = XDG_STATE_HOME || (HOME && join(HOME, ".local/state"));
    this.#directory = state ? join(state, "skein/deployments") : undefined;
  }

  /** Returns the folder that the namespace was last deployed from. */
  lastFolder({ clusterId, namespace }: Deployment): string | undefined {
    return this.#read(clusterId, namespace);
  }

  /** Returns the cluster that the project was last deployed to. */
  lastCluster({
    folder,
    namespace,
  }: Deployment): { readonly id: string; readonly text: string } | undefined {
    const [id, text] = this.#read(folder, namespace)?.split("\n") ?? [];
    return id && text ? { id, text } : undefined;
  }

  /** Returns the cluster's namespaces that were deployed from the folder. */
  namespacesFrom({ folder, clusterId }: Omit<Deployment, "namespace">): readonly string[] {
    const ending = fileName(clusterId, "");
    return (this.#withFile(clusterId, "", (path) => readdirSync(dirname(path))) ?? [])
      .filter((name) => name.endsWith(ending))
      .map((name) => name.slice(0, -ending.length))
      .filter((namespace) => this.#read(clusterId, namespace) === folder);
  }

  remember({ folder, namespace, clusterId }: Deployment, clusterText: string): void {
    this.#write(clusterId, namespace, folder);
    this.#write(folder, namespace, `${clusterId}\n${clusterText}`);
  }

  #read(key: string, namespace: string): string | undefined {
    return this.#withFile(key, namespace, (path) => readFileSync(path, "utf8")) || undefined;
  }

  #write(key: string, namespace: string, text: string): void {
    if (this.#read(key, namespace) === text) return;
    this.#withFile(key, namespace, (path) => {
      createDirectorySync(dirname(path));
      writeFileAtomicSync(path, text, { isShared: true });
    });
  }

  #withFile<T>(key: string, namespace: string, use: (path: string) => T): T | undefined {
    if (this.#directory === undefined) return undefined;
    try {
      return use(join(this.#directory, fileName(key, namespace)));
    } catch {
      return undefined;
    }
  }
}

function fileName(key: string, namespace: string): string {
  return `${namespace}-${hash("sha256", key).slice(0, 16)}`;
}
