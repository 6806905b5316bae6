// Key schema of the top-level `volumes` and their scheduled exports.

import { boolean, integer, pairs, type SectionSchema, supported, text } from "./key-schema.ts";

export const defaultKeptExports = 7;

export const volumeKeys: SectionSchema = {
  name: supported(text, "shared", "The volume's own name. Default: `NAMESPACE_KEY`."),
  external: supported(
    { kind: "short", section: "external", shape: "true or false" },
    "true",
    "Whether the volume is managed outside the project. Its name is then the key, without a prefix, and tasks are placed on a node that has it. If none does, an empty one is created, with a warning.",
  ),
  driver: supported(
    { kind: "text", mayBeEmpty: true },
    "rclone",
    "`local`, the default, or a plugin installed in the engines.",
  ),
  driver_opts: supported(
    pairs,
    "{type: nfs, o: addr=192.0.2.7, device: ':/data'}",
    "Options of the driver. Those of `local` are `type`, `device` and `o`, as `mount` takes them, and `size`.",
  ),
  labels: supported(pairs, "{team: shop}", "Labels set when the volume is created."),
  "x-shared": supported(
    boolean,
    "true",
    "Declares that all nodes see the same files in a plugin or external volume, so that it ties a task to no node.",
  ),
  "x-export": supported(
    { kind: "short", section: "x-export", shape: "CRON" },
    "'@daily'",
    "Writes the volume to an archive on a schedule. Changing it restarts nothing.",
  ),
};

export const xExportKeys: SectionSchema = {
  cron: supported(text, "'30 2 * * *'", "The schedule, as in `x-schedule`. Required."),
  timezone: supported(text, "Europe/Berlin", "Default `UTC`."),
  keep: supported(
    integer(1, 10_000),
    "30",
    `The number of archives that a node keeps. Default ${defaultKeptExports}.`,
  ),
  directory: supported(
    text,
    "/mnt/backups",
    "An existing directory on the volume's node. Default: `exports` in its daemon's data directory.",
  ),
  stop: supported(boolean, "true", "Stops the volume's tasks during the export. Default false."),
};

export const mountImageKeys: SectionSchema = {
  subpath: supported(text, "usr/share", "A path in the image to mount instead of its root."),
};
