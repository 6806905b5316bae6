// Key schema of the top-level `volumes`, with their exports, copies and backups.

import {
  maxCopies,
  maxKeptSnapshots,
  minIntervalMs,
} from "../../model/spec/storage/protection-defaults.ts";
import {
  boolean,
  bytes,
  choice,
  command,
  duration,
  integer,
  pairs,
  type SectionSchema,
  section,
  supported,
  text,
} from "./key-schema.ts";

export const defaultKeptExports = 7;
export const failoverModes = ["auto", "manual"] as const;

export const volumeKeys: SectionSchema = {
  name: supported(text, "shared", "The volume's own name. Default: `NAMESPACE_KEY`."),
  external: supported(
    { kind: "short", section: "external", shape: "true or false" },
    "true",
    "Whether the volume is managed outside the project. Its name is then the key, without a prefix, and tasks are placed on a node that has it. If none does, the deploy is refused.",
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
  "x-copies": supported(
    { kind: "short", section: "x-copies", shape: "COUNT" },
    "2",
    "Keeps the volume on this many nodes, so that its service can fail over. Replication is asynchronous: a failover loses the last writes. Adding it to an existing volume stops its tasks once.",
  ),
  "x-snapshots": supported(
    section("x-snapshots"),
    "{hourly: 24, daily: 7}",
    "The snapshots to keep. Without `x-copies`, it implies `x-copies: 1`.",
  ),
  "x-backup": supported(
    { kind: "short", section: "x-backup", shape: "false" },
    "{to: 's3:https://s3.example.com/shop', secret: backup}",
    "Uploads encrypted backups with restic on a schedule. `false` leaves the volume out of the cluster's backup. Changing it restarts nothing.",
  ),
};

export const xCopiesKeys: SectionSchema = {
  count: supported(
    integer(1, maxCopies),
    "3",
    "The primary plus its standbys. 1 gives only snapshots. Default 2.",
  ),
  every: supported(
    duration(minIntervalMs),
    "10s",
    "How often changes are sent to the standbys. Default 5s.",
  ),
  failover: supported(
    choice(failoverModes),
    "manual",
    "`auto`, the default, promotes a standby when the primary fails, and stops the volume's tasks while their node has no quorum. With fewer than three voters it acts as `manual`.",
  ),
  max_loss: supported(
    duration(minIntervalMs),
    "5m",
    "A standby that lags by more is not promoted automatically. At least twice `every`. Default: 1m, or three times `every` if that is more.",
  ),
  size: supported(
    bytes(2 ** 20),
    "50G",
    "The room that every copy reserves for the volume's files before its tasks start. It is no limit. Default: the pool starts small, and grows with its use.",
  ),
};

const kept = integer(0, maxKeptSnapshots);

export const xSnapshotsKeys: SectionSchema = {
  hourly: supported(kept, "24", "The number of hours that keep a snapshot. Default 6."),
  daily: supported(kept, "7", "The number of days. Default 2."),
  weekly: supported(kept, "4", "The number of weeks. Default 0."),
};

export const xBackupKeys: SectionSchema = {
  to: supported(
    text,
    "'s3:https://s3.example.com/shop'",
    "The repository, without credentials: `s3:https://HOST/BUCKET`, `sftp:USER@HOST:/PATH`, or an absolute path on the volume's node. Without it, the other keys except `keep` apply to the cluster's backup of this volume.",
  ),
  secret: supported(
    text,
    "backup",
    "The secret with the repository's password and credentials: a key of the top-level `secrets`, or else the name of a secret in the cluster. Required with `to`.",
  ),
  cron: supported(text, "'30 2 * * *'", "The schedule, as in `x-schedule`. Default `@hourly`."),
  timezone: supported(text, "Europe/Berlin", "Default `UTC`."),
  keep: supported(
    text,
    "90d",
    "How long backups are kept: a duration of at least 1h, or `forever`. `2d,daily=14,monthly=12` keeps all for two days and thins out older ones; `hourly` and `weekly` work alike. Default 30d.",
  ),
  stop: supported(
    boolean,
    "true",
    "Stops the tasks of a volume without snapshots while it is read. Default false.",
  ),
  before: supported(
    command,
    "pg_dumpall -U postgres -f /data/dump.sql",
    "A command that runs in the volume's container before each backup, so that a database can write a dump into the volume. A string is a script for `/bin/sh`. If it fails, so does the backup.",
  ),
  dump: supported(
    text,
    "/data/dump.sql",
    "The file that `before` writes, as a path in the container. The backup fails unless it is new and not empty, and a restore names it.",
  ),
  service: supported(
    text,
    "db",
    "The service that runs `before`. Required if several write to the volume.",
  ),
  timeout: supported(duration(1_000), "2h", "Ends `before`, and fails the backup. Default 30m."),
  live: supported(
    boolean,
    "true",
    "Reads a database in the volume while it runs, without a pause or a dump, so the backup may be corrupt. Default false.",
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
