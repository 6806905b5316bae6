/** `npm run e2e`: tests on several simulated hosts, each with its own engine, under real faults. */
const hasPath = process.argv.slice(2).some((argument) => argument.startsWith("test/"));
process.argv.push("--tier=full", ...(hasPath ? [] : ["test/e2e"]));
// In this process, so that the runner gets every signal and is waited for.
await import("./test.ts");
