/**
 * The cluster options for the embedding benchmarks, which match the defaults of `Cluster.open()`.
 */
export const CLUSTER = { nodes: 5 } as const;
