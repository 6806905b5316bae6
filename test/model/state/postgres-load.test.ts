// What the command that loads a dump passes to psql. The long tier runs it against real servers.

import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import t from "tap";
import { loadCommand } from "../../../src/model/state/backups/database-tools/commands.ts";
import { shortDirectory } from "../../e2e/directory.ts";

const database = (name: string, statement: string) => `-- PostgreSQL database dump
\\connect ${name}
-- Name: an extension; Type: EXTENSION; Schema: -
${statement}
ALTER TABLE ONLY public.${name} ADD PRIMARY KEY (id);
-- PostgreSQL database dump complete
`;

t.test("a database with TimescaleDB is loaded in its restore mode", async (t) => {
  const directory = shortDirectory(t);
  const psql = '#!/bin/sh\ncase "$*" in *is_superuser*) echo on ;; *) cat ;; esac\n';
  writeFileSync(`${directory}/psql`, psql, { mode: 0o755 });
  const input = [
    "-- PostgreSQL database cluster dump\n",
    database("metrics", 'CREATE EXTENSION IF NOT EXISTS timescaledb WITH SCHEMA "my tools";'),
    database("shop", "CREATE EXTENSION IF NOT EXISTS timescaledb_toolkit WITH SCHEMA public;"),
    "-- PostgreSQL database cluster dump complete\n",
  ].join("");
  const [program = "", ...parameters] = loadCommand({ type: "postgres" });
  const env = { PATH: `${directory}:${process.env["PATH"]}` };
  const output = execFileSync(program, parameters, { input, env, encoding: "utf8" });
  t.strictSame(output.match(/^.*(?:_restore|PRIMARY KEY).*$/gm), [
    'SELECT "my tools".timescaledb_pre_restore();',
    "ALTER TABLE ONLY public.metrics ADD PRIMARY KEY (id);",
    'SELECT "my tools".timescaledb_post_restore();',
    "ALTER TABLE ONLY public.shop ADD PRIMARY KEY (id);",
  ]);
});
