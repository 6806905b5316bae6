// Reads the project files that are mounted into a container, to find Traefik's configuration.

import type { Manifest, TaskTemplate } from "../../model/spec/service-spec.ts";
import { joinPosixPath } from "../../model/spec/storage/posix-paths.ts";
import type { ListFiles, ReadFile } from "../load/referenced-file.ts";

/** Access to the files of a project, from where the command runs. */
export type ProjectFiles = Partial<Pick<Manifest, "configs" | "secrets">> & {
  readonly projectPath?: string;
  readonly readFile?: ReadFile;
  readonly listFiles?: ListFiles;
};

/** The files that bind mounts, configs and secrets put into a container, by their paths there. */
export class MountedFiles {
  readonly #template: TaskTemplate;
  readonly #project: ProjectFiles;
  readonly #targets: readonly string[];

  constructor(template: TaskTemplate, project: ProjectFiles) {
    this.#template = template;
    this.#project = project;
    this.#targets = [...template.mounts, ...(template.values ?? [])].map(({ target }) => target);
  }

  /** Whether the file is known to exist, even if it cannot be read. */
  has(path: string): boolean {
    return this.#targets.includes(path) || this.#open(path) !== undefined;
  }

  read(path: string): string | undefined {
    const text = this.#open(path);
    return typeof text === "string" ? text : undefined;
  }

  /** All paths below a directory, or undefined if they are not known here. */
  list(directory: string): readonly string[] | undefined {
    const inner = this.#targets.filter((target) => target.startsWith(`${directory}/`));
    const paths = inner.flatMap((target) => this.list(target) ?? target);
    if (this.#mountAt(directory) === undefined) return paths.length > 0 ? paths : undefined;
    const source = this.#resolveSource(directory);
    const names = source === undefined ? undefined : this.#project.listFiles?.(source);
    return names && [...names.map((name) => `${directory}/${name}`), ...paths];
  }

  #open(path: string): ReturnType<ReadFile> {
    const { readFile, projectPath = "" } = this.#project;
    const use = this.#template.values?.find(({ target }) => target === path);
    if (use === undefined) {
      const source = this.#resolveSource(path);
      return source === undefined ? undefined : readFile?.(source);
    }
    const source = this.#project[`${use.kind}s`]?.find(({ name }) => name === use.name)?.source;
    if (source?.kind === "content") return source.text;
    return source?.kind === "file"
      ? readFile?.(joinPosixPath(projectPath, source.path))
      : undefined;
  }

  /** Mounts are sorted by target, so the last match is the innermost. */
  #mountAt(path: string) {
    return this.#template.mounts.findLast(({ target }) => `${path}/`.startsWith(`${target}/`));
  }

  #resolveSource(path: string): string | undefined {
    const mount = this.#mountAt(path);
    if (mount?.kind !== "bind") return undefined;
    return joinPosixPath(
      this.#project.projectPath ?? "",
      mount.source + path.slice(mount.target.length),
    );
  }
}
