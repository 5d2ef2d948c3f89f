/**
 * The options of a single node (ID, weight, rack and directory), with their defaults and validation.
 */

import { NODE_COUNT_MAX } from '../base/address.ts';
import { checkInteger, checkNumber, invalidOption, readOptions, show } from '../base/check.ts';
import { RingletError } from '../errors.ts';
import { DISK_PREFIX, diskOf } from '../ring/disks.ts';
import { isZone } from './zones.ts';

/** The options of one node, as an element of the cluster's `nodes` option. */
export interface NodeOptions {
  /** The node's unique ID: 1 to 63 lowercase letters, digits or hyphens. */
  readonly id: string;
  /**
   * The node's capacity relative to other nodes, from 0.01 to 100. It determines the node's share
   * of partitions and requests.
   *
   * @default 1
   */
  readonly weight?: number | undefined;
  /**
   * The node's failure domain, named with 1 to 63 lowercase letters, digits or hyphens. Give the
   * same rack to nodes that can fail together, such as those on one disk. The replicas of a key are
   * placed in different racks if there are enough racks (Dynamo §4.6).
   *
   * @default a separate rack for each node, or the smallest zone for a node that joins a cluster
   * with zones
   */
  readonly rack?: string | null | undefined;
  /**
   * The directory for this node's files, for example on [a separate disk](operating.md#multiple-disks). If you set it,
   * the directory's disk becomes the node's rack.
   *
   * @default `dataDir`
   */
  readonly folder?: string | undefined;
}

/** The resolved configuration of a node: its {@link NodeOptions} with all defaults applied. */
export interface NodeConfig {
  /** The node's unique ID. */
  readonly id: string;
  /** The node's capacity relative to other nodes, which determines its share of the partitions. */
  readonly weight: number;
  /** The node's failure domain, or `null` if it shares one with no other node. */
  readonly rack: string | null;
  /** The directory of the node's files. It is absent if they are in `dataDir`. */
  readonly folder?: string;
}

const NODE_ID_PATTERN = /^[a-z0-9-]{1,63}$/;
const NODE_ID_RULE = '1 to 63 lowercase letters, digits or hyphens';

export function resolveNodes(nodes: number | readonly NodeOptions[] = 5): readonly NodeConfig[] {
  if (typeof nodes === 'number') {
    const count = checkInteger('nodes', nodes, 1, NODE_COUNT_MAX);
    const createNode = (_: unknown, index: number) =>
      Object.freeze({ id: nodeName(index), weight: 1, rack: null });
    return Object.freeze(Array.from({ length: count }, createNode));
  }
  if (!Array.isArray(nodes) || nodes.length === 0 || nodes.length > NODE_COUNT_MAX) {
    throw invalidOption('nodes', nodes, `a number or an array of 1 to ${NODE_COUNT_MAX} nodes`);
  }
  const seen = new Set<string>();
  const resolved = nodes.map((node: NodeOptions | string) => {
    if (typeof node === 'string')
      throw invalidOption('nodes', node, `an object such as { id: ${show(node)} }`);
    const config = resolveNode(node);
    if (seen.has(config.id)) {
      throw new RingletError(
        'RINGLET_NODE_ID',
        `The node ID ${show(config.id)} appears twice in \`nodes\``,
        {
          advice: 'Give each node a unique ID.',
        },
      );
    }
    seen.add(config.id);
    return config;
  });
  return Object.freeze(resolved);
}

const nodeOptionNames = { id: true, weight: true, rack: true, folder: true } as const;

/** @throws {RingletError} RINGLET_NODE_ID, RINGLET_OPTION_INVALID, RINGLET_OPTION_UNKNOWN */
export function resolveNode(node: NodeOptions): NodeConfig {
  const { id, weight = 1, rack = null, folder } = readOptions('node option', node, nodeOptionNames);
  checkNodeId(id);
  const config = { id, weight: checkWeight(weight), rack: checkRack(rack) };
  if (folder === undefined) return Object.freeze(config);
  if (typeof folder !== 'string') throw invalidOption('folder', folder, 'a path');
  return Object.freeze({ ...config, folder });
}

/** @throws {RingletError} RINGLET_OPTION_INVALID */
export function checkWeight(weight: unknown): number {
  return checkNumber('weight', weight, 0.01, 100);
}

/** @throws {RingletError} RINGLET_OPTION_INVALID */
export function checkRack(rack: unknown): string | null {
  if (rack === null) return rack;
  if (typeof rack === 'string') {
    const name = diskOf({ rack }) === null ? rack : rack.slice(DISK_PREFIX.length);
    if (NODE_ID_PATTERN.test(name) || isZone(rack)) return rack;
  }
  throw invalidOption('rack', rack, NODE_ID_RULE);
}

/** @throws {RingletError} RINGLET_NODE_ID */
export function checkNodeId(id: unknown): asserts id is string {
  if (typeof id !== 'string' || !NODE_ID_PATTERN.test(id)) {
    throw invalidOption('node ID', id, NODE_ID_RULE, 'RINGLET_NODE_ID');
  }
}

/** Returns the default ID of the node with this index: `a` to `z`, then `n26`, `n27` and so on. */
function nodeName(index: number): string {
  return index < 26 ? String.fromCharCode(97 + index) : `n${index}`;
}
