import { boolean, integer, pairs, type SectionRules, supported, text } from "./key-rule.ts";

export const defaultKeptExports = 7;

export const volumeKeys: SectionRules = {
  name: supported(text, "shared", "The volume's own name. Default: `NAMESPACE_KEY`."),
  external: supported(
    { kind: "short", section: "external", shape: "true or false" },
    "true",
    "Whether the volume is somebody else's: its name is then the key as it stands, and tasks go to a machine that has it. Where none has, an empty one is made, with a warning.",
  ),
  driver: supported(
    { kind: "text", mayBeEmpty: true },
    "rclone",
    "`local`, the default, or a plugin that the engines have.",
  ),
  driver_opts: supported(
    pairs,
    "{type: nfs, o: addr=192.0.2.7, device: ':/data'}",
    "Options of the driver. Those of `local` are `type`, `device` and `o`, as `mount` takes them, and `size`.",
  ),
  labels: supported(pairs, "{team: shop}", "Given to the volume when it is made."),
  "x-shared": supported(
    boolean,
    "true",
    "Says of a plugin's or an external volume that all machines see the same files in it, so that it ties a task to none.",
  ),
  "x-export": supported(
    { kind: "short", section: "x-export", shape: "CRON" },
    "'@daily'",
    "Writes the volume to an archive on a schedule. Changing it restarts nothing.",
  ),
};

export const xExportKeys: SectionRules = {
  cron: supported(text, "'30 2 * * *'", "When, as in `x-schedule`. Required."),
  timezone: supported(text, "Europe/Berlin", "Default `UTC`."),
  keep: supported(
    integer(1, 10_000),
    "30",
    `How many archives a machine keeps of it. Default ${defaultKeptExports}.`,
  ),
  directory: supported(
    text,
    "/mnt/backups",
    "An existing directory of the machine that has the volume. Default: `exports` in its daemon's data directory.",
  ),
  stop: supported(boolean, "true", "Stops the tasks that use it meanwhile. Default false."),
};

export const mountImageKeys: SectionRules = {
  subpath: supported(text, "usr/share", "A path in the image, to mount in place of all of it."),
};
