/**
 * Table schemas: converts a DescribeTable response into the CreateTable request for the same table,
 * and compares the schemas of two tables.
 */

interface KeyElement {
  readonly AttributeName: string;
  readonly KeyType: string;
}

interface Units {
  readonly ReadCapacityUnits: number;
  readonly WriteCapacityUnits: number;
}

interface IndexDescription {
  readonly IndexName: string;
  readonly KeySchema: readonly KeyElement[];
  readonly Projection?: {
    readonly ProjectionType?: string;
    readonly NonKeyAttributes?: readonly string[];
  };
  readonly ProvisionedThroughput?: Units;
}

/** The subset of a DescribeTable response that migrations use. */
export interface TableDescription {
  readonly TableName: string;
  readonly TableStatus: string;
  readonly AttributeDefinitions: readonly {
    readonly AttributeName: string;
    readonly AttributeType: string;
  }[];
  readonly KeySchema: readonly KeyElement[];
  readonly BillingModeSummary?: { readonly BillingMode?: string };
  readonly ProvisionedThroughput?: Units;
  readonly LocalSecondaryIndexes?: readonly IndexDescription[];
  readonly GlobalSecondaryIndexes?: readonly IndexDescription[];
  readonly StreamSpecification?: {
    readonly StreamEnabled: boolean;
    readonly StreamViewType?: string;
  };
  readonly LatestStreamArn?: string;
  readonly TableArn?: string;
  readonly DeletionProtectionEnabled?: boolean;
  readonly TableClassSummary?: { readonly TableClass?: string };
  readonly OnDemandThroughput?: {
    readonly MaxReadRequestUnits?: number;
    readonly MaxWriteRequestUnits?: number;
  };
  readonly SSEDescription?: { readonly SSEType?: string };
}

/** Returns the CreateTable request that creates the same table on another server. */
export function creationOf(table: TableDescription): object {
  const isOnDemand = table.BillingModeSummary?.BillingMode === 'PAY_PER_REQUEST';
  const local = table.LocalSecondaryIndexes?.map(indexOf);
  const global = table.GlobalSecondaryIndexes?.map((index) => ({
    ...indexOf(index),
    ...(isOnDemand ? {} : { ProvisionedThroughput: unitsOf(index.ProvisionedThroughput) }),
  }));
  return {
    TableName: table.TableName,
    AttributeDefinitions: table.AttributeDefinitions,
    KeySchema: table.KeySchema,
    ...(isOnDemand
      ? { BillingMode: 'PAY_PER_REQUEST' }
      : {
          BillingMode: 'PROVISIONED',
          ProvisionedThroughput: unitsOf(table.ProvisionedThroughput),
        }),
    ...(local === undefined ? {} : { LocalSecondaryIndexes: local }),
    ...(global === undefined ? {} : { GlobalSecondaryIndexes: global }),
  };
}

function indexOf({ IndexName, KeySchema, Projection }: IndexDescription): object {
  return { IndexName, KeySchema, Projection: Projection ?? { ProjectionType: 'ALL' } };
}

/**
 * Extracts the capacity units, since CreateTable rejects the description's other fields. Some
 * servers report 0, but the minimum is 1.
 */
function unitsOf(units: Units | undefined): Units {
  return {
    ReadCapacityUnits: Math.max(1, units?.ReadCapacityUnits ?? 1),
    WriteCapacityUnits: Math.max(1, units?.WriteCapacityUnits ?? 1),
  };
}

/**
 * Describes the keys and indexes that only one of two tables has. A target index that projects all
 * attributes matches any projection, because ScyllaDB supports no other kind.
 */
export function definitionDifferences(here: TableDescription, there: TableDescription): string[] {
  const [own, others] = [partsOf(here), partsOf(there)];
  const isIn = (part: Part, parts: readonly Part[], areOthers: boolean) =>
    parts.some(
      ({ what, attributes }) =>
        what === part.what &&
        (attributes === part.attributes || (areOthers ? attributes : part.attributes) === 'ALL'),
    );
  const show = ({ what, attributes }: Part) =>
    attributes === null ? what : `${what}, which projects ${attributes}`;
  return [
    ...own
      .filter((part) => !isIn(part, others, true))
      .map((part) => `only the source has ${show(part)}`),
    ...others
      .filter((part) => !isIn(part, own, false))
      .map((part) => `only the target has ${show(part)}`),
  ];
}

/** One comparable part of a schema: the table's primary key or an index. */
interface Part {
  readonly what: string;
  /** The index's projection, or `null` for the primary key. */
  readonly attributes: string | null;
}

function partsOf(table: TableDescription): Part[] {
  const types = new Map(
    table.AttributeDefinitions.map((one) => [one.AttributeName, one.AttributeType]),
  );
  const keysOf = (schema: readonly KeyElement[]) =>
    schema
      .map(({ AttributeName: name, KeyType: role }) => `${role} ${name} (${types.get(name)})`)
      .join(', ');
  const describe = (kind: string) => (index: IndexDescription) => {
    const { ProjectionType: type = 'ALL', NonKeyAttributes: names = [] } = index.Projection ?? {};
    return {
      what: `the ${kind} index ${index.IndexName} with ${keysOf(index.KeySchema)}`,
      attributes: [type, ...names.toSorted()].join(' '),
    };
  };
  return [
    { what: `the key ${keysOf(table.KeySchema)}`, attributes: null },
    ...(table.LocalSecondaryIndexes ?? []).map(describe('local')),
    ...(table.GlobalSecondaryIndexes ?? []).map(describe('global')),
  ];
}
