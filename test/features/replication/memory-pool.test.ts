import t from "tap";
import { MemoryPoolStore } from "./memory-pool.ts";
import { testPoolContract } from "./pool.contract.ts";

t.test("the in-memory pool", async (t) => {
  let count = 0;
  testPoolContract(t, () => {
    count += 1;
    const store = new MemoryPoolStore(`n${count}`);
    return {
      startStore: () => store,
      write: (_pool, volume, value) => store.pools.get("g")?.write(volume, value),
      read: (_pool, volume, snapshot) => store.pools.get("g")?.read(volume, snapshot),
      createDirectory: (writes) => {
        store.directories.set("/plain", writes);
        return "/plain";
      },
    };
  });
});
