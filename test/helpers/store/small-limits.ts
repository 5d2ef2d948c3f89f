/** Limits so small that tests reach each of them almost immediately. */
import { defaultLimits, type Limits } from '../../../lib/core/config/limits.ts';

export const smallLimits: Limits = Object.freeze({
  ...defaultLimits,
  mailboxCountMax: 16,
  mailboxBytesMax: 4096,
  controlCountMax: 8,
  turnCountMax: 4,
  clientHeldCountMax: 0,
  siblingCountMax: 4,
  bufferCountMax: 8,
  bufferBytesMax: 2048,
  maintainCountMax: 2,
  hintCountMax: 8,
  hintBytesMax: 2048,
  handoffCountMax: 2,
  syncCountMax: 3,
  collectCountMax: 3,
  spentCountMax: 1,
  sessionKeyCountMax: 3,
});
