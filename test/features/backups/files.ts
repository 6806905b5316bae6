// A directory with everything that a backup has to keep.

/** A shell script that fills the working directory. It needs root. */
export const createFiles = `
  mkdir sub; echo rows >sub/table; ln sub/table link; ln -s /nowhere dangling; mkfifo pipe
  truncate -s 32M sparse; echo end >>sparse
  chown 70:71 . sub/table; chmod 2750 .; setfacl -m u:99:r sub/table; setfacl -d -m g:98:rx .
  setfattr -n user.kind -v table sub/table .`;

/** A shell script that prints what a restore has to reproduce of the working directory. */
export const describeFiles = `
  find . -printf '%p %y %U:%G %m %l\\n' | sort; find . -type f -printf '%p %n %T@\\n' | sort
  cksum sparse sub/table; getfattr -d -m - . sub sub/table sparse
  [ $(stat -c %b sparse) -lt 8192 ] && echo has holes`;
