/** Creates a mock cluster that only appends each injected fault to `log`. */
export function faultTarget(log: string[], nodeIds = ['a', 'b', 'c', 'd', 'e']) {
  const note = (text: string) => async () => {
    log.push(text);
  };
  return {
    nodeIds,
    network: {
      partition: async (groups: readonly (readonly string[])[]) => {
        log.push(`cut ${groups.map((group) => group.join('')).join('|')}`);
      },
      heal: note('heal'),
    },
    node: (id: string) => ({
      kill: note(`kill ${id}`),
      restart: note(`restart ${id}`),
      wipe: note(`wipe ${id}`),
    }),
  };
}
