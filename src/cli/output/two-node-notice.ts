/** Printed when a cluster shrinks from three nodes to two. */
export const twoNodeNotice =
  "notice: only one of the two remaining nodes is a voter. Add a third node to tolerate its loss. To see the voter, run there: skein node ls\n";
