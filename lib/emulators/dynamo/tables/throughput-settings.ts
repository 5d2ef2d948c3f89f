/** The throughput settings of a table or index, in DynamoDB's capacity units. */

/** The maximum throughput of an on-demand table or index, with DynamoDB's field names. */
interface OnDemandLimits {
  readonly MaxReadRequestUnits?: number;
  readonly MaxWriteRequestUnits?: number;
}

/** Warm throughput, which is the load that a table or index can handle immediately. */
export interface WarmUnits {
  readonly ReadUnitsPerSecond?: number;
  readonly WriteUnitsPerSecond?: number;
}

/** The warm throughput of a new on-demand table. */
const ON_DEMAND_WARM = { ReadUnitsPerSecond: 12_000, WriteUnitsPerSecond: 4000 };

/**
 * The throughput settings of a table or index. `readUnits` and `writeUnits` are its provisioned
 * capacity.
 */
export interface Throughput {
  readonly readUnits: number;
  readonly writeUnits: number;
  readonly onDemand?: OnDemandLimits;
  readonly warm?: WarmUnits;
}

/** Returns the provisioned capacity units in a request, or zeros if it has none. */
export function unitsOf(given?: { ReadCapacityUnits: number; WriteCapacityUnits: number }) {
  return { readUnits: given?.ReadCapacityUnits ?? 0, writeUnits: given?.WriteCapacityUnits ?? 0 };
}

/**
 * Returns the effective warm throughput: the configured value, or the minimum for the billing mode
 * if that is higher.
 */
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
