import { numbers } from "../names/cluster.ts";
import { type Check, m1, m2, m3 } from "./stack.ts";

export const database: Check = async (t, stack) => {
  const { cluster } = stack;
  const psql = (host: string, sql: string) => `psql postgres://shop:example@${host} -XAtc "${sql}"`;
  for (const number of numbers) await cluster.run(number, "mkdir", "-p", "/run/backups");
  await stack.up();

  await stack.says(psql(`${m2}:6432`, "insert into orders values ('mohair')"), "INSERT 0 1");
  for (const number of numbers) {
    t.equal(await cluster.run(number, "sh", "-c", psql("127.0.0.1", "table orders")), "mohair");
  }
  for (const machine of [m1, m2, m3]) {
    await t.rejects(stack.outside(psql(machine, "table orders")), /Connection refused/);
  }
  const { machine } = await cluster.task("database/backup");
  await stack.says(`cat ${cluster.machines.pathOf(machine, "/run/backups/shop.sql")}`, "mohair");

  const next = ((await cluster.task("database/postgres")).machine % numbers.length) + 1;
  await stack.skein("volume", "copy", "database_data", "--to", `m${next}`);
  await stack.says(psql(`${m3}:6432`, "table orders"), "mohair");
  t.strictSame(await stack.machinesOf("postgres"), [next], "the database has moved with its data");
};
