// Resolves the `extends` key of services.

import { didYouMean } from "../../lib/did-you-mean.ts";
import type { Position } from "../../model/spec/service-spec.ts";
import { excerpt, type MapEntry, type MapTree, nullTree, type Tree } from "../schema/tree.ts";
import type { Diagnostics } from "./diagnostics.ts";
import { mergeTrees } from "./merge-trees.ts";
import { measureTree, type ProjectBudget } from "./project-budget.ts";
import { Section } from "./section.ts";

const maxChain = 50;

export type ExtendsContext = {
  readonly diagnostics: Diagnostics;
  readonly budget: ProjectBudget;
  /** Loads a manifest. If it cannot be read, reports that and returns `undefined`. */
  readonly load: (path: string, position: Position) => MapTree | undefined;
};

type File = { readonly name: string; readonly services: ReadonlyMap<string, MapEntry> };
type Service = { readonly file: File; readonly name: string };

/** Merges each service over the one that it extends, in the same file or another. */
export class ExtendsResolver {
  readonly #context: ExtendsContext;
  readonly #files = new Map<string, File | undefined>();
  readonly #resolved = new Map<string, Tree>();

  constructor(context: ExtendsContext) {
    this.#context = context;
  }

  /** Returns `undefined` if a referenced file cannot be read, since the result is then unknown. */
  resolve(name: string, tree: MapTree): MapTree | undefined {
    const given = tree.entries.get("services");
    if (given?.value.kind !== "map") return tree;
    const file: File = { name, services: given.value.entries };
    const services = new Map<string, MapEntry>();
    for (const [service, entry] of file.services) {
      services.set(service, { ...entry, value: this.#resolveService({ file, name: service }, []) });
    }
    if ([...this.#files.values()].includes(undefined)) return undefined;
    const entries = new Map(tree.entries);
    entries.set("services", { ...given, value: { ...given.value, entries: services } });
    return { ...tree, entries };
  }

  #resolveService(service: Service, chain: readonly string[]): Tree {
    const own = service.file.services.get(service.name)?.value;
    if (own?.kind !== "map")
      return own ?? nullTree({ file: service.file.name, line: 1, column: 1 });
    const entry = own.entries.get("extends");
    if (entry === undefined) return own;
    const id = `${service.file.name}: ${service.name}`;
    const known = this.#resolved.get(id);
    if (known !== undefined) return known;
    const entries = new Map(own.entries);
    entries.delete("extends");
    const rest: MapTree = { ...own, entries };
    const base = this.#resolveBase(entry, { service, chain: [...chain, id] });
    if (base !== undefined)
      this.#context.budget.spend({ length: measureTree(base).length }, entry.keyPosition);
    const type = { kind: "section", section: "service" } as const;
    const result = base === undefined ? rest : mergeTrees(base, rest, type, this.#context.budget);
    // Do not cache a result that lacks its base. The problem has been reported.
    if (base !== undefined) this.#resolved.set(id, result);
    return result;
  }

  #resolveBase(
    entry: MapEntry,
    at: { readonly service: Service; readonly chain: readonly string[] },
  ): Tree | undefined {
    const { diagnostics } = this.#context;
    const only: MapTree = {
      kind: "map",
      entries: new Map([["extends", entry]]),
      position: entry.keyPosition,
    };
    const where = `in service \`${at.service.name}\``;
    const given = new Section(only, { section: "service", where, prefix: "", diagnostics }).short(
      "extends",
    );
    if (given === undefined) return undefined;
    const name = given instanceof Section ? given.text("service") : given.text;
    const path = given instanceof Section ? given.text("file") : undefined;
    if (name === undefined) {
      if (given instanceof Section && !given.has("service")) {
        diagnostics.problem(
          given.position,
          "`extends` has no `service`",
          "name the service to extend",
        );
      }
      return undefined;
    }
    const file = path === undefined ? at.service.file : this.#loadFile(path, given.position);
    if (file === undefined) return undefined;
    if (!file.services.has(name)) {
      const message = `there is no service \`${excerpt(name)}\` in ${file.name} to extend`;
      diagnostics.problem(
        given.position,
        message,
        () =>
          didYouMean(name, file.services.keys()) ?? "check `extends.service` and `extends.file`",
      );
      return undefined;
    }
    const id = `${file.name}: ${name}`;
    if (at.chain.includes(id) || at.chain.length >= maxChain) {
      const message = at.chain.includes(id)
        ? "services extend each other in a cycle"
        : `more than ${maxChain} services extend each other`;
      const shown = [...at.chain.slice(-4), id].join(" -> ");
      diagnostics.problem(given.position, `${message}: ${shown}`, "remove one `extends`");
      return undefined;
    }
    return this.#resolveService({ file, name }, at.chain);
  }

  #loadFile(path: string, position: Position): File | undefined {
    if (this.#files.has(path)) return this.#files.get(path);
    const tree = this.#context.load(path, position);
    const services = tree?.entries.get("services")?.value;
    const file = tree && {
      name: tree.position.file,
      services: services?.kind === "map" ? services.entries : new Map(),
    };
    this.#files.set(path, file);
    return file;
  }
}
