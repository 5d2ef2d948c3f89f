/**
 * The fields of a node in `follow.json` that describe its files. A continuous backup writes them
 * (`copy-manifest.ts`), and the check for a torn copy reads them (`torn-copy.ts`).
 */

export interface FollowedFiles {
  readonly id: string;
  /** The incarnation of the copied store. It changes if a cluster opens the copy. */
  readonly incarnation: number;
  /** The size of the copy's store file. Earlier releases did not record it. @default 0 */
  readonly fileBytes?: number;
  /** The CRC-32 of the store file, which reveals a file copy that has overlapped a checkpoint. */
  readonly fileChecksum?: number;
  /** The size of the block file, if the copy still has store format 5. @default 0 */
  readonly blockBytes?: number;
  /** The size of the copy's WAL. `salt` is the salt of its rows. */
  readonly logBytes: number;
  readonly salt: number;
  /** The position in the source's WAL that the copy has reached. Only a corrupt manifest lacks it. */
  readonly position?: { readonly commitNumber: number };
}
