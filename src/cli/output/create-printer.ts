// Creates the printer for an output format, loading only that format's code.

import { unreachable } from "../../base/assert.ts";
import type { OutputFormat } from "../commands/global-options.ts";
import type { Printer, PrinterOptions } from "./printer.ts";

export async function createPrinter(
  format: OutputFormat,
  options: PrinterOptions,
): Promise<Printer> {
  switch (format) {
    case "simple":
      return new (await import("./simple-printer.ts")).SimplePrinter(options);
    case "json":
      return new (await import("./json-printer.ts")).JsonPrinter(options);
    case "fields":
      return new (await import("./fields-printer.ts")).FieldsPrinter(options);
    case "table":
      return new (await import("./table-printer.ts")).TablePrinter(options);
    default:
      return unreachable(format);
  }
}
