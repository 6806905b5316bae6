// Reads the `jobs` of a file as services that have `triggers`, so that `extends`, `include` and
// overrides treat both alike.

import type { Position } from "../../model/spec/service-spec.ts";
import { excerpt, type MapEntry, type MapTree } from "../schema/tree.ts";
import type { Diagnostics } from "./diagnostics.ts";

const sharedName = (name: string) => `\`${excerpt(name)}\` is the name of a service and of a job`;

export class JobFolder {
  readonly #diagnostics: Diagnostics;
  /** The positions of the jobs' names. */
  readonly #jobs = new Set<Position>();

  constructor(diagnostics: Diagnostics) {
    this.#diagnostics = diagnostics;
  }

  fold(file: MapTree): MapTree {
    const [jobs, own] = [file.entries.get("jobs"), file.entries.get("services")];
    if (jobs === undefined) return file;
    const { value, keyPosition } = jobs;
    const entries = new Map(file.entries);
    entries.delete("jobs");
    if (value.tag !== undefined || (value.kind !== "map" && !isEmpty(jobs))) {
      const hint = "write one key for each job, and put `!reset` or `!override` on that";
      this.#diagnostics.problem(keyPosition, "`jobs` must be a plain map", hint);
    }
    if (value.kind !== "map") return { ...file, entries };
    const base = own === undefined || isEmpty(own) ? { ...value, entries: new Map() } : own.value;
    if (base.kind !== "map") return { ...file, entries };
    const all = new Map<string, MapEntry>(base.entries);
    for (const [name, job] of value.entries) {
      if (all.has(name)) this.#diagnostics.problem(job.keyPosition, sharedName(name), "rename one");
      this.#jobs.add(job.keyPosition);
      all.set(name, job);
    }
    entries.set("services", { keyPosition, ...own, value: { ...base, entries: all } });
    return { ...file, entries };
  }

  /** Checks that `files` agree on which names are jobs, and that only those have `triggers`. */
  check(files: readonly MapTree[], merged: MapTree): void {
    const earlier = new Map<string, boolean>();
    for (const [name, { keyPosition }] of files.flatMap(listServices)) {
      const isJob = this.#jobs.has(keyPosition);
      if (earlier.getOrInsert(name, isJob) !== isJob)
        this.#diagnostics.problem(keyPosition, sharedName(name), "rename one");
    }
    for (const [name, { keyPosition, value }] of listServices(merged)) {
      const triggers = value.kind === "map" ? value.entries.get("triggers") : undefined;
      const isJob = earlier.get(name);
      if (isJob && triggers === undefined) {
        const message = `the job \`${excerpt(name)}\` has no \`triggers\``;
        this.#diagnostics.problem(keyPosition, message, "add `triggers: {manual: true}`");
      } else if (!isJob && triggers !== undefined) {
        const message = `the service \`${excerpt(name)}\` has \`triggers\`, which are for jobs`;
        this.#diagnostics.problem(keyPosition, message, "move it to the top-level `jobs`");
      }
    }
  }
}

function isEmpty({ value }: MapEntry): boolean {
  return value.kind === "scalar" && value.type === "null";
}

function listServices(file: MapTree): readonly (readonly [string, MapEntry])[] {
  const services = file.entries.get("services")?.value;
  return services?.kind === "map" ? [...services.entries] : [];
}
