/** The stored record of a table: its settings, and an id that no other table of its name has. */
import type { KeySchema } from './key-schema.ts';
import type { SecondaryIndex } from './secondary-index.ts';
import type { EndedStream, TableStream } from './table-streams.ts';
import type { Throughput } from './unit-limits.ts';

/** The settings of a table that programs choose. */
export interface TableSettings extends Throughput {
  readonly keys: KeySchema;
  readonly billingMode: 'PROVISIONED' | 'PAY_PER_REQUEST';
  readonly isProtected: boolean;
  readonly indexes: readonly SecondaryIndex[];
  readonly stream: TableStream | null;
  /** The attribute that says when an item expires. */
  readonly expiryAttribute: string | null;
  readonly tags: Readonly<Record<string, string>>;
  readonly tableClass?: 'STANDARD' | 'STANDARD_INFREQUENT_ACCESS';
  /** The key that a program has chosen for the encryption; `null` after it has taken that back. */
  readonly encryptionKey?: string | null;
  /** For recovery to a point in time; `null` after a program has switched that off. */
  readonly recoveryDays?: number | null;
  /** The mode of Contributor Insights for each index, by its name, and for the table, as ''. */
  readonly insights?: Readonly<Record<string, string>>;
  /** The policies of the table and its streams, by their ARN. Nothing here enforces them. */
  readonly policies?: Readonly<Record<string, ResourcePolicy>>;
}

export interface ResourcePolicy {
  readonly text: string;
  readonly revision: string;
}

/** A table as it is stored. */
export interface TableRecord extends TableSettings {
  readonly id: string;
  readonly name: string;
  readonly createdMs: number;
  /** See {@link streamsOf}. */
  readonly endedStreams?: readonly EndedStream[];
}
