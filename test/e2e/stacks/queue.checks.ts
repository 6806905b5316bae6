import { type Check, m2, m3 } from "./stack.ts";

export const queue: Check = async (t, stack) => {
  const status = (expected: object) =>
    stack.expectOutput(`curl ${m2}:8000`, JSON.stringify(expected));
  const enqueue = () => stack.runClient(`curl -X POST '${m3}:8000/squares/[1-24]'`);
  const sum = 4_900;
  await stack.up();
  await status({ came: 1, left: 0, sum: 0, worked: 0, workers: 1 });

  await stack.skein("scale", "worker=4");
  t.strictSame(await stack.findHosts("worker"), [1, 2, 3]);
  await status({ came: 4, left: 0, sum: 0, worked: 0, workers: 4 });
  await enqueue();
  await status({ came: 4, left: 0, sum, worked: 4, workers: 4 });

  // Workers finish their jobs before they stop.
  await enqueue();
  await stack.skein("scale", "worker=2");
  await status({ came: 4, left: 2, sum: 2 * sum, worked: 4, workers: 2 });
};
