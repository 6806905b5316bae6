// Loads a project's Compose files into one YAML tree, resolving `extends`, `include` and overrides.

import type { Position } from "../../model/spec/service-spec.ts";
import { directoryOf, joinPath } from "../../model/spec/storage/posix-paths.ts";
import { type MapEntry, type MapTree, pairsOf, type Tree } from "../schema/tree.ts";
import { readDotEnv } from "./env-file.ts";
import { ExtendsResolver } from "./extends.ts";
import { plainOf } from "./item-identity.ts";
import { MergeBudget, mergeTrees, withoutResets } from "./merge-trees.ts";
import { type FileContext, readNamedFile } from "./named-file.ts";
import { rebasePaths } from "./paths.ts";
import { Section } from "./section.ts";
import { type ManifestFile, maxValues, TooLarge, tooManyValues } from "./tree-builder.ts";
import { readYaml } from "./yaml-tree.ts";

/** Maximum number of files in a project, including extended and included ones. */
const maxFiles = 100;
const maxIncludeDepth = 20;

export type LoadContext = FileContext & { readonly environment: Environment };

type Environment = Readonly<Record<string, string>>;

export type LoadedManifest = {
  readonly tree: MapTree;
  /**
   * The variables of each included definition's own project, by path: `services.web`, `secrets.db`.
   */
  readonly environments: ReadonlyMap<string, Environment>;
};

type Place = {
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
  try {
    const place = { environment: context.environment, directory: "", chain: [] };
    const loader = new Loader(context);
    const tree = loader.load(files, place);
    if (tree === undefined) return undefined;
    checkSize(tree);
    return { tree, environments: loader.environments };
  } catch (error) {
    if (!(error instanceof TooLarge)) throw error;
    context.diagnostics.problem(error.position, error.message);
    return undefined;
  }
}

class Loader {
  readonly environments = new Map<string, Environment>();
  readonly #context: LoadContext;
  readonly #budget = new MergeBudget();
  #filesRead = 0;

  constructor(context: LoadContext) {
    this.#context = context;
  }

  load(files: readonly ManifestFile[], place: Place): MapTree | undefined {
    const trees = files.map((file) => this.#loadOne(file, place));
    // An unreadable file could add or replace anything, so the rest is not validated.
    if (!trees.every((tree) => tree !== undefined)) return undefined;
    const [first, ...others] = trees;
    if (first === undefined) return undefined;
    const merged = others.reduce<Tree>(
      (base, over) => mergeTrees(base, over, top, this.#budget),
      first,
    );
    return merged.kind === "map" ? withoutResets(merged) : undefined;
  }

  #loadOne(file: ManifestFile, place: Place): MapTree | undefined {
    const { diagnostics } = this.#context;
    const own = this.#read(file, place);
    if (own === undefined) return undefined;
    const resolver = new ExtendsResolver({
      diagnostics,
      budget: this.#budget,
      load: (path, position) => this.#extended(path, position, place),
    });
    const extended = resolver.resolve(file.name, own);
    return extended && this.#include(extended, place);
  }

  #read(file: ManifestFile, place: Pick<Place, "environment" | "directory">) {
    this.#filesRead += 1;
    const { environment, directory } = place;
    const tree = readYaml(file, { environment, diagnostics: this.#context.diagnostics });
    if (this.#filesRead > maxFiles) {
      const start: Position = { file: file.name, line: 1, column: 1 };
      throw new TooLarge(start, `the manifest consists of more than ${maxFiles} files`);
    }
    const rebased = tree && rebasePaths(tree, top, directory);
    return rebased?.kind === "map" ? rebased : undefined;
  }

  /** Loads a file referenced by `extends`. */
  #extended(path: string, position: Position, place: Place): MapTree | undefined {
    const file = readNamedFile({ path, position }, this.#context);
    if (file === undefined) return undefined;
    return this.#read(file, { environment: place.environment, directory: directoryOf(path) });
  }

  #include(tree: MapTree, place: Place): MapTree | undefined {
    const entry = tree.entries.get("include");
    if (entry === undefined) return tree;
    const { diagnostics } = this.#context;
    const only = { ...tree, entries: new Map([["include", entry]]) };
    const section = new Section(only, { section: "top", where: "", prefix: "", diagnostics });
    const entries = new Map(tree.entries);
    entries.delete("include");
    let isWhole = true;
    for (const item of section.items("include")) {
      const included = this.#includeOne(item, place);
      if (included === undefined) isWhole = false;
      else this.#takeIn(entries, included, item.position);
    }
    return isWhole ? { ...tree, entries } : undefined;
  }

  #includeOne(item: ReturnType<Section["items"]>[number], place: Place): MapTree | undefined {
    const { position } = item;
    const paths = item instanceof Section ? item.texts("path") : [item];
    const [first] = paths;
    if (first === undefined) {
      this.#context.diagnostics.problem(position, "the entry of `include` has no `path`");
      return undefined;
    }
    const files = paths.map((path) =>
      readNamedFile({ path: path.text, position: path.position }, this.#context),
    );
    if (!files.every((file) => file !== undefined)) return undefined;
    const names = files.map(({ name }) => name);
    if (!this.#canInclude(names, position, place)) return undefined;
    const directory =
      (item instanceof Section ? item.text("project_directory") : undefined) ??
      directoryOf(first.text);
    const envFiles = item instanceof Section ? item.texts("env_file") : [];
    const environment = this.#environment(envFiles, { position, directory, place });
    const included = this.load(files, {
      environment,
      directory,
      chain: [...place.chain, ...names],
    });
    for (const group of ["services", "configs", "secrets"]) {
      for (const name of namesOf(group, included?.entries.get(group)?.value)?.entries.keys() ??
        []) {
        // Definitions from nested includes already have their variables.
        this.environments.getOrInsert(`${group}.${name}`, environment);
      }
    }
    return included;
  }

  #canInclude(names: readonly string[], position: Position, { chain }: Place): boolean {
    const again = names.find((name) => chain.includes(name));
    if (again === undefined && chain.length < maxIncludeDepth) return true;
    const shown = [...chain, again ?? names[0]].map((name) => `\`${name}\``).join(" includes ");
    const what =
      again === undefined
        ? "files include each other too deeply"
        : "files include each other in a cycle";
    this.#context.diagnostics.problem(position, `${what}: ${shown}`);
    return false;
  }

  /** The caller's environment takes precedence over the included project's `.env`. */
  #environment(
    envFiles: ReturnType<Section["texts"]>,
    at: { readonly position: Position; readonly directory: string; readonly place: Place },
  ): Environment {
    const { position, directory, place } = at;
    const named = envFiles.map((file) => ({ path: file.text, position: file.position }));
    const usual = { path: joinPath(directory, ".env"), position, isRequired: false };
    // The `.env` of the first manifest's directory is already loaded.
    const wanted = named.length > 0 || directory === "" ? named : [usual];
    const files = wanted.flatMap((file) => readNamedFile(file, this.#context) ?? []);
    const { environment } = place;
    const { diagnostics } = this.#context;
    return { ...readDotEnv(files, { environment, diagnostics }), ...environment };
  }

  #takeIn(entries: Map<string, MapEntry>, included: MapTree, position: Position): void {
    for (const group of ["services", "networks", "volumes", "configs", "secrets", "x-external"]) {
      const theirs = namesOf(group, included.entries.get(group)?.value);
      if (theirs === undefined) continue;
      const ours = entries.get(group);
      const merged = new Map(namesOf(group, ours?.value)?.entries);
      for (const [name, entry] of theirs.entries) {
        const own = merged.get(name);
        if (own !== undefined && !isSame(own.value, entry.value)) {
          this.#context.diagnostics.problem(
            own.keyPosition,
            `\`${group}.${name}\` conflicts with its definition in the included ${entry.keyPosition.file}:${entry.keyPosition.line}`,
            "rename one of them, or override it in a separate file with `-f`",
          );
        } else merged.set(name, entry);
      }
      const value: MapTree = {
        kind: "map",
        entries: merged,
        position: ours?.value.position ?? position,
      };
      entries.set(group, { keyPosition: ours?.keyPosition ?? position, value });
    }
  }
}

const top = { kind: "section", section: "top" } as const;

/** Returns a top-level key's value as a map. `x-external` may be written as a list. */
function namesOf(group: string, tree: Tree | undefined): MapTree | undefined {
  if (tree === undefined || tree.kind === "map") return tree;
  return group === "x-external" ? pairsOf(tree) : undefined;
}

function isSame(left: Tree, right: Tree): boolean {
  return JSON.stringify(plainOf(left)) === JSON.stringify(plainOf(right));
}

/** Values inherited through `extends` count once for each service. */
function checkSize(tree: MapTree): void {
  const sizes = new Map<Tree, number>();
  const sizeOf = (node: Tree): number => {
    const known = sizes.get(node);
    if (known !== undefined) return known;
    let size = 1;
    if (node.kind === "list") for (const item of node.items) size += sizeOf(item);
    if (node.kind === "map") for (const { value } of node.entries.values()) size += sizeOf(value);
    if (size > maxValues) throw new TooLarge(node.position, tooManyValues);
    sizes.set(node, size);
    return size;
  };
  sizeOf(tree);
}
