/** A workload module for `ringlet sim`, which must find no failure in it. */
export default {
  operations: { write: { run: ({ cluster, key }) => cluster.map('m').set(key, 1) } },
};
