// Finds the directories in which an engine keeps its containers, images and volumes.

import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { z } from "zod";
import type { EngineDirectories } from "../../container-runtime.ts";

const containerdConfigPath = "/etc/containerd/config.toml";
const defaultContainerdRoot = "/var/lib/containerd";

const infoSchema = z.object({
  DockerRootDir: z.string().startsWith("/"),
  DriverStatus: z.array(z.array(z.string())).nullish(),
  /** From API 1.46. */
  Containerd: z.object({ Address: z.string().optional() }).nullish(),
});

/** `info` is the response to `/info`. */
export async function findEngineDirectories(
  info: unknown,
  configPath = containerdConfigPath,
): Promise<EngineDirectories | undefined> {
  const { data } = infoSchema.safeParse(info);
  if (data === undefined) return undefined;
  const { DockerRootDir: root, DriverStatus, Containerd } = data;
  const own = { containers: root, images: root, volumes: join(root, "volumes") };
  const usesContainerdStore = DriverStatus?.some(([, value]) =>
    value?.startsWith("io.containerd."),
  );
  if (!usesContainerdStore) return own;
  // Without a containerd of the system, Docker starts one whose files are below its own.
  const isManaged = Containerd?.Address?.endsWith("/docker/containerd/containerd.sock");
  const images = isManaged ? join(root, "containerd") : await readContainerdRoot(configPath);
  return { ...own, images };
}

/** The API does not report it. `root` is a top-level key, so it precedes the file's first table. */
async function readContainerdRoot(configPath: string): Promise<string> {
  const config = await readFile(configPath, "utf8").catch(() => "");
  const [topLevel = ""] = config.split(/^\s*\[/m);
  return /^\s*root\s*=\s*["'](\/[^"']*)["']/m.exec(topLevel)?.[1] ?? defaultContainerdRoot;
}
