/** The remedy of every error that a node cannot outlive under its present identity. */
export const rejoinCommand = "sudo skein node rejoin --join ADDRESS --token-file FILE";
