/** A workload module for `ringlet sim`, which must find no failure in it. */
export default {
  operations: { write: { run: ({ cluster }) => cluster.map('m').set('k', 1) } },
};
