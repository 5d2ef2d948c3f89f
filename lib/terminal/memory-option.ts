/** The `--memory-budget` option of the commands that open a cluster. */
import { InvalidArgumentError, Option } from 'commander';
import type { ClusterOptions } from '../index.ts';

export interface MemoryArguments {
  /** The value of `--memory-budget` in bytes. */
  readonly memoryBudget?: number | undefined;
}

export function memoryBudgetOption(): Option {
  return new Option(
    '--memory-budget <size>',
    "memory for the buffers, caches, queues and threads of all nodes, such as 256MiB (default: 60% of the container's limit, at most 1280MiB, or more if the nodes need it)",
  ).argParser(parseSize);
}

/** Parses a number of bytes with an optional unit. As in Docker, all units are powers of 1024. */
export function parseSize(text: string): number {
  const [, amount, unit = 'b'] = /^(\d+(?:\.\d+)?) ?(?:([kmgt])i?)?b?$/i.exec(text) ?? [];
  const bytes = Math.floor(Number(amount) * 1024 ** 'bkmgt'.indexOf(unit.toLowerCase()));
  if (Number.isSafeInteger(bytes) && bytes > 0) return bytes;
  throw new InvalidArgumentError('Expected a size, such as 256MiB or 1.5GiB.');
}

/** Adds the memory budget, if there is one, to the limits of `options`. */
export function withMemoryBudget(
  options: ClusterOptions,
  { memoryBudget }: MemoryArguments,
): ClusterOptions {
  if (memoryBudget === undefined) return options;
  return { ...options, limits: { ...options.limits, memoryBytesMax: memoryBudget } };
}
