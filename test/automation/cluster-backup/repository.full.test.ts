import { globSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { findResticPrograms } from "../../../scripts/backup-tools.ts";
import { serializeBackup } from "../../../src/client/backup/backup-format.ts";
import { prepareVolumes } from "../../../src/client/backup/rebuild/prepare-volumes.ts";
import { readState } from "../../../src/client/backup/rebuild/read-state.ts";
import { clusterHost as host, stateTags } from "../../../src/features/backups/cluster-snapshots.ts";
import { Repository } from "../../../src/features/backups/io/repository.ts";
import { toSnapshotLabels } from "../../../src/features/backups/volume-snapshot.ts";
import { sealEnvelope } from "../../../src/features/secrets/io/envelope.ts";
import { generateBackupKeys } from "../../../src/features/secrets/io/passphrase.ts";
import { nodeId } from "../../../src/lib/index.ts";
import { systemClock as clock } from "../../../src/lib/io/system.ts";
import { parseValid } from "../../compose/parse.ts";
import { matchWhole } from "../../match-whole.ts";
import { spec, status } from "./fixtures.ts";

const options = { signal: new AbortController().signal, note: () => undefined };
const programs = findResticPrograms();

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
          const header = {
            clusterId: cluster,
            index: 1,
            takenAt: "",
            isConfirmed: true,
            storage: [],
          };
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

t.test(
  "a project that was down, as 0.3 saved it",
  { skip: programs.length === 0 && "needs restic", timeout: 600_000 },
  async (t) => {
    const directory = t.testdir({ states: {}, data: {} });
    const create = async (name: string) => {
      const repository = new Repository({ address: join(directory, name), secret: name, clock });
      await repository.ensure(
        { knownId: undefined, lock: async () => new AsyncDisposableStack() },
        options,
      );
      return repository;
    };
    const states = await create("states");
    const data = await create("data");
    const labels = {
      ...status,
      volume: "shop_db",
      replica: "1",
      method: "live",
      isEmpty: false,
      siblings: [],
      atMs: 1_500,
    };
    const written = await data.write(
      toSnapshotLabels(labels),
      () => [Buffer.from("rows")],
      options,
    );

    const { lock, seed } = generateBackupKeys();
    const secret = { kind: "secret", name: spec.secret } as const;
    const body = sealEnvelope(
      secret,
      Buffer.from("data"),
      Buffer.from(lock.publicKey, "base64url"),
    );
    const backup = {
      ...status,
      repository: data.address,
      success: { ...written, atMs: labels.atMs },
    };
    const location = {
      slot: 1,
      nodeId: nodeId("n1"),
      nodeName: "n1",
      users: [],
      hasData: true,
      backup,
    };
    const down: Parameters<typeof serializeBackup>[0] = {
      clusterId: status.cluster,
      index: 1,
      takenAt: "",
      isConfirmed: true,
      services: [],
      quotas: {},
      maxVoters: null,
      storage: [{ name: "shop_db", kind: "volume", namespace: "shop", locations: [location] }],
      offSite: { seed: "", spec, volumes: {} },
    };
    const up: typeof down = {
      ...down,
      services: [...parseValid("{name: shop, services: {db: {image: db}}}").services],
      values: [
        {
          ...secret,
          version: 1,
          isCurrent: true,
          isTemplate: false,
          goesWithUsers: true,
          labels: {},
          body,
        },
      ],
      offSite: {
        seed: seed.toString("base64url"),
        spec,
        volumes: { shop_db: { ...spec, repository: data.address } },
      },
    };
    const save = async (content: typeof down, atMs: number) => {
      const bytes = Buffer.from(serializeBackup(content));
      const tags = stateTags({ cluster: status.cluster, name: "n1", bytes: bytes.length }, []);
      return (await states.write({ host, tags, atMs }, () => [bytes], options)).id;
    };
    const upId = await save(up, 1_000);
    const downId = await save(down, 2_000);
    const plan = async () => {
      const saved = await readState(options, states, {});
      const given = { from: states.address, credentials: "states" };
      const target = { storage: [], nodes: [], disks: [] };
      return await prepareVolumes(saved, { ...saved, given, target, untilMs: undefined }, options);
    };

    t.equal((await plan()).data[0]?.backup?.id, written.id, "its password is in the earlier state");
    const { snapshot } = await readState(options, states, { namespace: "shop" });
    t.equal(snapshot.id, upId, "its namespace comes from the last state with its services");
    await t.rejects(
      readState(options, states, { namespace: "blog" }),
      /no backup of namespace blog/,
    );

    for (const file of globSync(join(states.address, "snapshots", `${downId}*`))) {
      rmSync(file);
      writeFileSync(file, "damaged".repeat(20));
    }
    matchWhole(
      t,
      (await plan()).unreadable,
      [downId],
      "a damaged state is not passed over in silence",
    );
  },
);
