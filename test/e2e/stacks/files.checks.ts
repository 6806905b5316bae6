import { type Check, m1, m2, m3 } from "./stack.ts";

export const files: Check = async (t, stack) => {
  const ada = "curl -u ada:example";
  await stack.up();

  await stack.expectOutput(`${ada} ${m1}:8080/welcome.txt`, "Put your files here.");
  await t.rejects(stack.runClient(`curl -u ada:wrong ${m1}:8080/welcome.txt`), /error: 401/);
  t.match(await stack.skein("exec", "cache", "redis-cli", "keys", "*"), "authn-socache:");
  await stack.runClient(`
    head -c 20M /dev/urandom > film
    ${ada} -T film ${m2}:8080/
    ${ada} -X MKCOL ${m2}:8080/trash/
    ${ada} -X MOVE -H 'Destination: http://${m2}:8080/trash/old.txt' ${m2}:8080/welcome.txt`);
  // Cron empties the trash of the directory that it shares with the server.
  await stack.expectOutput(`${ada} --no-fail --head ${m3}:8080/trash/old.txt`, "404 Not Found");

  await stack.down();
  await stack.up();
  await stack.expectOutput(`${ada} ${m3}:8080/film | cmp - film && echo same`, "same");
  await t.rejects(
    stack.runClient(`${ada} ${m1}:8080/welcome.txt`),
    /error: 404/,
    "it stays deleted",
  );
};
