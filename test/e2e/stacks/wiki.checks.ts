import { type Check, m1, m2, m3 } from "./stack.ts";

export const wiki: Check = async (t, stack) => {
  const read = (page: string) => `curl ${m3}:8080/doku.php?id=${page}`;
  await stack.up();

  await stack.expectOutput(`curl -L ${m1}:8080`, /Handbook.*Welcome to the workshop/s);
  await stack.runClient(
    `curl ${m2}:8080/doku.php -d id=start -d do=save -d wikitext=Mind+the+step`,
  );
  t.match(await stack.runClient(read("start")), "Mind the step");

  stack.edit("data/pages/rules.txt", "noon", "one");
  await stack.up();
  await stack.expectOutput(read("rules"), "Lunch is at one");
  t.match(await stack.runClient(read("start")), "Mind the step", "a visitor's edit is kept");

  stack.edit("data/pages/start.txt", "workshop", "mill");
  await t.rejects(
    stack.up(),
    /pages\/start\.txt/,
    "a conflicting edit is rejected with the file's name",
  );
  await stack.expectOutput(read("start"), "Mind the step");
};
