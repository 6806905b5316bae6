/** For whoever takes one of three machines out. */
export const twoMachines =
  "notice: of the two machines that stay, only one votes and holds the cluster's key. Which, shows there: skein node ls\n";
