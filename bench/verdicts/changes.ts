/** The changes of the workload that `npm run bench -- verdicts` checks against its baseline. */

export const changeDescriptions = {
  unchanged: 'nothing changes',
  'half-speed': 'each operation runs twice',
  stalls: 'a stall of 400 ms occurs every 2 s',
  'slow-tail': '1.5% of the operations take 2.5 times the p99',
  'slow-third': 'a third of the operations take 3 times the p75',
  cpu: 'each operation uses 2.5 times the CPU time',
  'no-write': 'the operation omits its write',
  'not-found': 'the read finds no item',
  errors: '5% of the operations fail',
} as const;

export type Change = keyof typeof changeDescriptions;
