/** Limits and throughput of a table or an index, in the units that the service bills. */

/** Limits of a table or an index that is billed by request, in the words of the service. */
interface OnDemandLimits {
  readonly MaxReadRequestUnits?: number;
  readonly MaxWriteRequestUnits?: number;
}

/** Throughput that a table or an index can take at once. */
export interface WarmUnits {
  readonly ReadUnitsPerSecond?: number;
  readonly WriteUnitsPerSecond?: number;
}

/** That of a new table on demand. */
const ON_DEMAND_WARM = { ReadUnitsPerSecond: 12_000, WriteUnitsPerSecond: 4000 };

/** The throughput of a table or of an index. The units are those that are provisioned. */
export interface Throughput {
  readonly readUnits: number;
  readonly writeUnits: number;
  readonly onDemand?: OnDemandLimits;
  readonly warm?: WarmUnits;
}

/** The provisioned units of a request; 0 if it has none. */
export function unitsOf(given?: { ReadCapacityUnits: number; WriteCapacityUnits: number }) {
  return { readUnits: given?.ReadCapacityUnits ?? 0, writeUnits: given?.WriteCapacityUnits ?? 0 };
}

/** What a table or an index can take at once, whether or not a program has asked for more. */
export function warmUnitsOf(
  { readUnits, writeUnits, warm = {} }: Throughput,
  isOnDemand: boolean,
): Required<WarmUnits> {
  const least = isOnDemand
    ? ON_DEMAND_WARM
    : { ReadUnitsPerSecond: readUnits, WriteUnitsPerSecond: writeUnits };
  return {
    ReadUnitsPerSecond: Math.max(least.ReadUnitsPerSecond, warm.ReadUnitsPerSecond ?? 0),
    WriteUnitsPerSecond: Math.max(least.WriteUnitsPerSecond, warm.WriteUnitsPerSecond ?? 0),
  };
}
