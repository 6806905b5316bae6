// The table columns that most kinds have.

import { type KubeObject, nameOf } from "./object.ts";
import type { Column } from "./resource.ts";
import { formatAge } from "./time.ts";

export const nameColumn: Column<KubeObject> = { name: "Name", cell: nameOf };

export const ageColumn: Column<KubeObject> = {
  name: "Age",
  cell: ({ metadata }, { nowMs }) => formatAge(metadata?.creationTimestamp, nowMs),
};
