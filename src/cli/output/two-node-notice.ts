/** Printed when a cluster shrinks from three nodes to two. */
export const twoNodeNotice =
  "notice: only one of the two remaining nodes is a voter and holds the cluster key. To see which, run there: skein node ls\n";
