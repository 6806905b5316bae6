import t from "tap";
import { testPoolContract } from "../pool.contract.ts";
import { BtrfsHost, isolateMounts } from "./btrfs-host.ts";

const skip = await isolateMounts();

t.test("pools in image files", { skip }, async (t) => {
  testPoolContract(t, (t) => new BtrfsHost(t));
});

t.test("pools on the operator's file system", { skip }, async (t) => {
  testPoolContract(t, (t) => new BtrfsHost(t, { hasBtrfs: true }));
});
