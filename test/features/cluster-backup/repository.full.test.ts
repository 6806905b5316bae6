import t from "tap";
import { findBackupTools } from "../../../scripts/backup-tools.ts";
import { Repository } from "../../../src/features/backups/io/repository.ts";
import { readState } from "../../../src/features/cluster-backup/io/rebuild/read-state.ts";
import { serializeBackup } from "../../../src/features/cluster-backup/io/state/backup-format.ts";
import { clusterHost as host, stateTags } from "../../../src/features/cluster-backup/snapshots.ts";
import { systemClock as clock } from "../../../src/lib/io/system.ts";
import { spec } from "./fixtures.ts";

const options = { signal: new AbortController().signal, note: () => undefined };
const programs = findBackupTools("restic");

t.test(
  "a state in a real repository",
  { skip: programs.length === 0 && "needs restic", timeout: 600_000 },
  async (t) => {
    for (const program of programs) {
      await t.test(program, { timeout: 300_000 }, async (t) => {
        const repository = new Repository({
          address: t.testdir(),
          secret: "password",
          clock,
          program,
        });
        await repository.ensure(
          { knownId: undefined, lock: async () => new AsyncDisposableStack() },
          options,
        );
        const write = (cluster: string, atMs: number, length?: number) => {
          const header = { clusterId: cluster, index: 1, takenAt: "", isConfirmed: true };
          const bytes = Buffer.from(
            serializeBackup({
              ...header,
              services: [],
              quotas: {},
              maxVoters: null,
              offSite: { seed: "", spec, volumes: {} },
            }),
          );
          const tags = stateTags({ cluster, name: "n1, n2", bytes: bytes.length }, []);
          return repository.write({ host, tags, atMs }, () => [bytes.subarray(0, length)], options);
        };
        function* failing() {
          yield Buffer.alloc(2 ** 20);
          throw new Error("the source failed");
        }
        await t.rejects(
          repository.write({ host, tags: {}, atMs: 0 }, failing, options),
          /the source failed/,
        );
        t.same(await repository.snapshots({}, options), [], "a failed input leaves no snapshot");

        const { id } = await write("original", 1_000);
        await write("original", 2_000, 50);
        await write("rehearsal", 3_000);
        await t.rejects(
          readState(options, repository, {}),
          /several clusters.*original \(n1, n2\).*rehearsal/s,
        );
        t.equal(
          (await readState(options, repository, { cluster: "orig" })).snapshot.id,
          id,
          "a truncated state is skipped",
        );
        await t.rejects(
          readState(options, repository, { cluster: "rehearsal", untilMs: 2_000 }),
          /no complete backup/,
        );
        await t.rejects(
          repository.read(id, () => Promise.reject(new Error("disk full")), options),
          /disk full/,
        );
      });
    }
  },
);
