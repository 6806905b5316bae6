import t from "tap";
import { onsetKeys } from "../../../src/model/state/onsets.ts";
import { DiskMonitor, stuckAfterMs } from "../../../src/node/disks/disk-monitor.ts";
import {
  blocksNewTasks,
  type FileSystem,
  type FileSystemStatus,
  toWarning,
} from "../../../src/node/disks/file-system.ts";
import { VirtualClock } from "../../agent/virtual-clock.ts";

const options = new AbortController();

function disk(number: number, ...contents: FileSystem["contents"]): FileSystem {
  return { device: `/dev/vda${number}`, directory: `/mnt/${number}`, contents };
}

t.test("a stuck disk is reported, probed once, and holds at most two threads", async (t) => {
  const clock = new VirtualClock();
  const hanging: PromiseWithResolvers<FileSystemStatus>[] = [];
  const monitor = new DiskMonitor({
    clock,
    probe: () => {
      const probe = Promise.withResolvers<FileSystemStatus>();
      hanging.push(probe);
      return probe.promise;
    },
  });
  const disks = [disk(1, "containers"), disk(2, "data"), disk(3, "data")];
  const listFaults = () => monitor.checked.get().map(({ fault }) => fault);

  const first = monitor.check(disks, options);
  await clock.advance(stuckAfterMs - 1);
  t.strictSame(listFaults(), [], "a slow disk is not stuck");
  await clock.advance(stuckAfterMs + 1);
  await first;
  t.strictSame(listFaults(), ["stuck", "stuck"]);

  await monitor.check(disks, options);
  t.equal(hanging.length, 2, "no further call is made");

  for (const probe of hanging.splice(0)) probe.resolve({});
  await clock.advance(1);
  const next = monitor.check(disks.slice(0, 1), options);
  hanging[0]?.resolve({});
  await next;
  t.strictSame(listFaults(), [undefined], "the disk recovers");
});

t.test("only a disk that any task needs keeps new tasks off the node", async (t) => {
  const engine = { ...disk(1, "containers", "images"), fault: "read_only" } as const;
  const data = { ...disk(2, "data"), fault: "no_space" } as const;
  t.ok(blocksNewTasks(engine));
  t.notOk(blocksNewTasks(data));
  t.match(toWarning(engine), {
    reason: "disk_unwritable",
    message:
      "the file system of /mnt/1 (/dev/vda1) on this node is read-only. It holds containers and images, so the node gets no new tasks.",
  });
  t.match(toWarning(data)?.message, "is full. It holds the data of services. Free space");
});

t.test("a file system is nearly full at 90% of its bytes or inodes", async (t) => {
  t.equal(toWarning({ ...disk(1, "images"), bytesShare: 0.89, inodesShare: 0.89 }), undefined);
  t.match(toWarning({ ...disk(1, "images"), bytesShare: 0.9 })?.message, "is 90% full");
  t.match(toWarning({ ...disk(1, "state"), inodesShare: 0.95 })?.message, "95% of its inodes");
  const state = toWarning({ ...disk(1, "state"), bytesShare: 0.95 });
  t.equal(state, undefined, "the node's usage already raises that alert");
});

t.test("each file system has its own alert", async (t) => {
  const warnings = [1, 2].flatMap((n) => toWarning({ ...disk(n, "data"), fault: "stuck" }) ?? []);
  t.equal(new Set(warnings.map(onsetKeys.warning)).size, 2);
});
