/**
 * The durability levels, which determine whether a write is fsynced before it is acknowledged.
 */

/**
 * The durability level, which determines what a crash can lose.
 *
 * - `full`: Writes are fsynced before they are acknowledged. No acknowledged write is lost, even
 *   after a power loss.
 * - `normal`: Nothing is lost if the process crashes, but a power loss can lose the latest writes.
 * - `memory`: Nothing is written to disk. A node loses all its data when its thread exits.
 */
export type Durability = 'full' | 'normal' | 'memory';

export const durabilities: readonly Durability[] = ['full', 'normal', 'memory'];
