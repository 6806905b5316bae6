import { registerHooks } from "node:module";

/** A deliberate bug for mutation testing: a text replacement in a production source file. */
export type SourceEdit = {
  /** Path relative to `src/`. */
  readonly file: string;
  readonly find: string;
  readonly replace: string;
};

const marker = "planted";

type Planted = { readonly edit: SourceEdit; readonly reloaded: RegExp; isPlanted: boolean };

const planted = new Map<string, Planted>();
let hasHooks = false;

/**
 * Imports a fresh copy of a module, and of its dependencies that match `reloaded`, with `edit`
 * applied. Production code therefore needs no switches for planted bugs.
 * @throws if the text does not occur exactly once or its file is never loaded.
 */
export async function importWithEdit(
  url: URL,
  edit: SourceEdit,
  reloaded: RegExp,
): Promise<unknown> {
  if (!hasHooks) registerHooks({ resolve: resolveMarked, load: loadEdited });
  hasHooks = true;
  const name = String(planted.size);
  const mutation: Planted = { edit, reloaded, isPlanted: false };
  planted.set(name, mutation);
  const marked = new URL(url);
  marked.searchParams.set(marker, name);
  const module: unknown = await import(marked.href);
  if (!mutation.isPlanted) throw new Error(`${url.pathname} does not load src/${edit.file}`);
  return module;
}

/** Loads and caches a simulation's module for each planted bug. */
export class MutatedWorlds<World> {
  readonly #options: MutatedWorldsOptions;
  readonly #worlds = new Map<string, World>();

  constructor(options: MutatedWorldsOptions) {
    this.#options = options;
  }

  async load(bug: string): Promise<World> {
    const known = this.#worlds.get(bug);
    if (known !== undefined) return known;
    const { url, bugs, reloaded } = this.#options;
    const edit = bugs.find(({ name }) => name === bug);
    if (edit === undefined) throw new Error(`unknown planted bug: ${bug}`);
    const world = (await importWithEdit(url, edit, reloaded)) as World;
    this.#worlds.set(bug, world);
    return world;
  }
}

type MutatedWorldsOptions = {
  readonly url: URL;
  readonly bugs: readonly (SourceEdit & { readonly name: string })[];
  readonly reloaded: RegExp;
};

/** Propagates the marker to a module's imports. */
const resolveMarked: Parameters<typeof registerHooks>[0]["resolve"] = (
  specifier,
  context,
  next,
) => {
  const resolved = next(specifier, context);
  const { parentURL } = context;
  const name = parentURL === undefined ? null : new URL(parentURL).searchParams.get(marker);
  if (name === null || planted.get(name)?.reloaded.test(resolved.url) !== true) return resolved;
  const marked = new URL(resolved.url);
  marked.searchParams.set(marker, name);
  return { ...resolved, url: marked.href };
};

const loadEdited: Parameters<typeof registerHooks>[0]["load"] = (url, context, next) => {
  const loaded = next(url, context);
  const { pathname, searchParams } = new URL(url);
  const mutation = planted.get(searchParams.get(marker) ?? "");
  if (mutation === undefined || !pathname.endsWith(`/src/${mutation.edit.file}`)) return loaded;
  const source = applyEdit(String(loaded.source), mutation.edit);
  mutation.isPlanted = true;
  return { ...loaded, source };
};

/** @throws if the text does not occur exactly once. */
export function applyEdit(source: string, { file, find, replace }: SourceEdit): string {
  const parts = source.split(find);
  if (parts.length !== 2)
    throw new Error(`src/${file} has ${parts.length - 1} matches instead of one for: ${find}`);
  return parts.join(replace);
}
