/** Three faults have one name in commands and timelines, and another in the simulator's plans. Both accept both. */
const NAMES = [
  { command: 'kill', plan: 'crash' },
  { command: 'freeze', plan: 'pause' },
  { command: 'skew', plan: 'clock-skew' },
] as const;

/** Returns the name that one side uses for a fault. Any other name is returned unchanged. */
export function faultNameIn(side: 'command' | 'plan', name: string): string {
  return NAMES.find(({ command, plan }) => name === command || name === plan)?.[side] ?? name;
}
