// Converts the errors of the backup code into errors of the command line.

import { OperationError } from "../../base/operation-error.ts";
import { StatusError } from "../../base/status.ts";
import { BackupError } from "../../operations/backup/increment-reader.ts";

/** Runs `act`, and converts a BackupError or a system error into an OperationError. */
export async function withBackupErrors<Result>(act: () => Promise<Result>): Promise<Result> {
  try {
    return await act();
  } catch (error) {
    if (error instanceof BackupError) {
      throw new OperationError(error.message, error.hint);
    }
    const isExpected = error instanceof OperationError || error instanceof StatusError;
    if (!isExpected && error instanceof Error && "code" in error) {
      throw new OperationError(`cannot write the backup: ${error.message}`);
    }
    throw error;
  }
}
