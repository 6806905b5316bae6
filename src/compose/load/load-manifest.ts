// Loads a project's Compose files into one YAML tree, resolving `extends`, `include` and overrides.

import type { Position } from "../../model/spec/service-spec.ts";
import { directoryOf, joinPosixPath } from "../../model/spec/storage/posix-paths.ts";
import { type MapEntry, type MapTree, pairsAsMap, type Tree } from "../schema/tree.ts";
import { checkKey } from "./check-key.ts";
import { readDotEnv } from "./env-file.ts";
import { ExtendsResolver } from "./extends.ts";
import { JobFolder } from "./fold-jobs.ts";
import { toComparable } from "./item-identity.ts";
import { mergeTrees, withoutResets } from "./merge-trees.ts";
import { rebasePaths } from "./paths.ts";
import {
  createProjectBudget,
  ManifestTooLargeError,
  measureTree,
  reportIfTooLarge,
} from "./project-budget.ts";
import { type FileContext, readReferencedFile } from "./referenced-file.ts";
import { Section } from "./section.ts";
import { checkValueCount, type ManifestFile, maxValues } from "./tree-builder.ts";
import { readYaml } from "./yaml-tree.ts";

/** Maximum number of files in a project, including extended and included ones. */
export const maxFiles = 100;
const maxIncludeDepth = 20;
/** An included file's services rely on these, so they hold unless the including file sets them. */
const projectKeys = ["x-context", "x-ingress-from"];

export type LoadContext = FileContext & { readonly environment: Environment };

type Environment = Readonly<Record<string, string>>;

export type LoadedManifest = {
  readonly tree: MapTree;
  /**
   * The variables of each included definition's own project, by path: `services.web`, `secrets.db`.
   */
  readonly environments: ReadonlyMap<string, Environment>;
};

type IncludeScope = {
  readonly environment: Environment;
  /** The manifest's directory, relative to the project's. Empty for the project itself. */
  readonly directory: string;
  /** The files that include this one, outermost first. */
  readonly chain: readonly string[];
};

/** Later files override earlier ones. Returns `undefined` if a file cannot be read. */
export function loadManifest(
  files: readonly ManifestFile[],
  context: LoadContext,
): LoadedManifest | undefined {
  return reportIfTooLarge(context.diagnostics, () => {
    const scope = { environment: context.environment, directory: "", chain: [] };
    const loader = new Loader(context);
    const tree = loader.load(files, scope);
    if (tree === undefined) return undefined;
    // Values inherited through `extends` count once for each service.
    checkValueCount(tree);
    return { tree, environments: loader.environments };
  });
}

class Loader {
  readonly environments = new Map<string, Environment>();
  readonly #context: LoadContext;
  /** Parsing a value takes far longer than merging it, and a file is parsed for each `include`. */
  readonly #parsed = createProjectBudget({ values: 3 * maxValues });
  readonly #jobs: JobFolder;
  #filesRead = 0;

  constructor(context: LoadContext) {
    this.#context = context;
    this.#jobs = new JobFolder(context.diagnostics);
  }

  load(files: readonly ManifestFile[], scope: IncludeScope): MapTree | undefined {
    const trees = files.map((file) => this.#loadOne(file, scope));
    // An unreadable file could add or replace anything, so the rest is not validated.
    if (!trees.every((tree) => tree !== undefined)) return undefined;
    const [first, ...others] = trees;
    if (first === undefined) return undefined;
    const merged = others.reduce<Tree>(
      (base, over) => mergeTrees(base, over, top, this.#context.budget),
      first,
    );
    if (merged.kind !== "map") return undefined;
    const result = withoutResets(merged);
    this.#jobs.check(trees, result);
    return result;
  }

  #loadOne(file: ManifestFile, scope: IncludeScope): MapTree | undefined {
    const { diagnostics } = this.#context;
    const own = this.#read(file, scope);
    if (own === undefined) return undefined;
    const resolver = new ExtendsResolver({
      diagnostics,
      budget: this.#context.budget,
      load: (path, position) => this.#loadExtended(path, position, scope),
    });
    const extended = resolver.resolve(file.name, own);
    return extended && this.#include(extended, scope);
  }

  #read(file: ManifestFile, scope: Pick<IncludeScope, "environment" | "directory">) {
    this.#filesRead += 1;
    const { environment, directory } = scope;
    const tree = readYaml(file, { ...this.#context, environment });
    if (this.#filesRead > maxFiles) {
      const start: Position = { file: file.name, line: 1, column: 1 };
      throw new ManifestTooLargeError(
        start,
        `the manifest consists of more than ${maxFiles} files`,
      );
    }
    if (tree === undefined) return undefined;
    const { values } = measureTree(tree);
    this.#parsed.spend({ values }, tree.position);
    // Any value may be a path, which gets the directory as a prefix.
    this.#context.budget.spend({ length: values * directory.length }, tree.position);
    const rebased = rebasePaths(tree, top, directory);
    return rebased.kind === "map" ? this.#jobs.fold(rebased) : undefined;
  }

  /** Loads a file referenced by `extends`. */
  #loadExtended(path: string, position: Position, scope: IncludeScope): MapTree | undefined {
    const file = readReferencedFile({ path, position }, this.#context);
    if (file === undefined) return undefined;
    return this.#read(file, { environment: scope.environment, directory: directoryOf(path) });
  }

  #include(tree: MapTree, scope: IncludeScope): MapTree | undefined {
    const entry = tree.entries.get("include");
    if (entry === undefined) return tree;
    const { diagnostics } = this.#context;
    const only = { ...tree, entries: new Map([["include", entry]]) };
    const section = new Section(only, { ...topLevel, diagnostics });
    const entries = new Map(tree.entries);
    entries.delete("include");
    let isComplete = true;
    for (const item of section.items("include")) {
      const included = this.#includeOne(item, scope);
      if (included === undefined) {
        isComplete = false;
        continue;
      }
      this.#mergeIncluded(entries, included, item.position);
      for (const key of projectKeys) {
        const theirs = included.entries.get(key);
        if (theirs !== undefined && !tree.entries.has(key))
          this.#addIncluded(entries, [key, theirs], key, "set it in the file that includes both");
      }
    }
    return isComplete ? { ...tree, entries } : undefined;
  }

  #includeOne(
    item: ReturnType<Section["items"]>[number],
    scope: IncludeScope,
  ): MapTree | undefined {
    const { position } = item;
    const paths = item instanceof Section ? item.texts("path") : [item];
    const [first] = paths;
    if (first === undefined) {
      this.#context.diagnostics.problem(
        position,
        "the entry of `include` has no `path`",
        "write for example `path: db/compose.yaml`",
      );
      return undefined;
    }
    const files = paths.map((path) =>
      readReferencedFile({ path: path.text, position: path.position }, this.#context),
    );
    if (!files.every((file) => file !== undefined)) return undefined;
    const names = files.map(({ name }) => name);
    if (!this.#canInclude(names, position, scope)) return undefined;
    const directory =
      (item instanceof Section ? item.text("project_directory") : undefined) ??
      directoryOf(first.text);
    const envFiles = item instanceof Section ? item.texts("env_file") : [];
    const environment = this.#loadEnvironment(envFiles, { position, directory, scope });
    const included = this.load(files, {
      environment,
      directory,
      chain: [...scope.chain, ...names],
    });
    // The top level is dropped in the merge, so a misspelt key of Skein's would go unnoticed.
    for (const [key, entry] of included?.entries ?? [])
      if (key.startsWith("x-"))
        checkKey(key, entry, { ...topLevel, diagnostics: this.#context.diagnostics });
    for (const group of ["services", "configs", "secrets"]) {
      for (const name of asNamedMap(group, included?.entries.get(group)?.value)?.entries.keys() ??
        []) {
        // Definitions from nested includes already have their variables.
        this.environments.getOrInsert(`${group}.${name}`, environment);
      }
    }
    return included;
  }

  #canInclude(names: readonly string[], position: Position, { chain }: IncludeScope): boolean {
    const repeated = names.find((name) => chain.includes(name));
    if (repeated === undefined && chain.length < maxIncludeDepth) return true;
    const shown = [...chain, repeated ?? names[0]].map((name) => `\`${name}\``).join(" includes ");
    const message =
      repeated === undefined
        ? "files include each other too deeply"
        : "files include each other in a cycle";
    this.#context.diagnostics.problem(position, `${message}: ${shown}`, "remove one `include`");
    return false;
  }

  /** The caller's environment takes precedence over the included project's `.env`. */
  #loadEnvironment(
    envFiles: ReturnType<Section["texts"]>,
    at: { readonly position: Position; readonly directory: string; readonly scope: IncludeScope },
  ): Environment {
    const { position, directory, scope } = at;
    const named = envFiles.map((file) => ({ path: file.text, position: file.position }));
    const defaultFile = { path: joinPosixPath(directory, ".env"), position, isRequired: false };
    // The `.env` of the first manifest's directory is already loaded.
    const candidates = named.length > 0 || directory === "" ? named : [defaultFile];
    const files = candidates.flatMap((file) => readReferencedFile(file, this.#context) ?? []);
    const { environment } = scope;
    return { ...readDotEnv(files, { ...this.#context, environment }), ...environment };
  }

  #mergeIncluded(entries: Map<string, MapEntry>, included: MapTree, position: Position): void {
    for (const group of ["services", "networks", "volumes", "configs", "secrets", "x-external"]) {
      const theirs = asNamedMap(group, included.entries.get(group)?.value);
      if (theirs === undefined) continue;
      const ours = entries.get(group);
      const merged = new Map(asNamedMap(group, ours?.value)?.entries);
      const remedy = "rename one of them, or override it in a separate file with `-f`";
      for (const [name, entry] of theirs.entries) {
        const own = group === "services" ? withBehaviorOf(included, entry) : entry;
        this.#addIncluded(merged, [name, own], `${group}.${name}`, remedy);
      }
      const value: MapTree = {
        kind: "map",
        entries: merged,
        position: ours?.value.position ?? position,
      };
      entries.set(group, { keyPosition: ours?.keyPosition ?? position, value });
    }
  }

  #addIncluded(
    entries: Map<string, MapEntry>,
    [name, entry]: readonly [string, MapEntry],
    path: string,
    remedy: string,
  ): void {
    const own = entries.get(name);
    if (own === undefined || isSame(own.value, entry.value)) entries.set(name, entry);
    else
      this.#context.diagnostics.problem(
        own.keyPosition,
        `\`${path}\` conflicts with its definition in the included ${entry.keyPosition.file}:${entry.keyPosition.line}`,
        remedy,
      );
  }
}

/** Gives an included service the top-level `x-behavior` of its file, unless it has its own. */
function withBehaviorOf(file: MapTree, service: MapEntry): MapEntry {
  const behavior = file.entries.get("x-behavior");
  const { value } = service;
  if (behavior === undefined || value.kind !== "map") return service;
  const entries = new Map([["x-behavior", behavior], ...value.entries]);
  return { ...service, value: { ...value, entries } };
}

const topLevel = { section: "top", where: "", prefix: "" } as const;
const top = { kind: "section", section: "top" } as const;

/** Returns a top-level key's value as a map. `x-external` may be written as a list. */
function asNamedMap(group: string, tree: Tree | undefined): MapTree | undefined {
  if (tree === undefined || tree.kind === "map") return tree;
  return group === "x-external" ? pairsAsMap(tree) : undefined;
}

function isSame(left: Tree, right: Tree): boolean {
  return JSON.stringify(toComparable(left)) === JSON.stringify(toComparable(right));
}
