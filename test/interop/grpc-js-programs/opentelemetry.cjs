// Traces a call on the client and the server with OpenTelemetry's instrumentation, and exports the
// spans to an in-process collector. No resource detectors are configured, so that collector is the
// only address contacted.
const { GrpcInstrumentation } = require("@opentelemetry/instrumentation-grpc");

const instrumentation = new GrpcInstrumentation({ ignoreGrpcMethods: ["Export"] });

const { promisify } = require("node:util");
const grpc = require("@grpc/grpc-js");
const { OTLPTraceExporter } = require("@opentelemetry/exporter-trace-otlp-grpc");
const {
  BatchSpanProcessor,
  InMemorySpanExporter,
  NodeTracerProvider,
  SimpleSpanProcessor,
} = require("@opentelemetry/sdk-trace-node");
const { listen, loadCounter } = require("./listen.cjs");

async function main() {
  const exported = [];
  const collect = (call, callback) => {
    exported.push(call);
    callback(null, []);
  };
  const server = new grpc.Server();
  server.register(
    "/opentelemetry.proto.collector.trace.v1.TraceService/Export",
    collect,
    Buffer.from,
    Buffer.from,
    "unary",
  );
  const { Counter } = grpc.loadPackageDefinition(loadCounter()).demo;
  server.addService(Counter.service, { next: ({ request }, callback) => callback(null, request) });
  const address = await listen(server);

  const metadata = new grpc.Metadata();
  metadata.set("team", "shop");
  const exporter = new OTLPTraceExporter({
    url: `http://${address}`,
    metadata,
    compression: "gzip",
    timeoutMillis: 100_000,
  });
  const kept = new InMemorySpanExporter();
  const provider = new NodeTracerProvider({
    spanProcessors: [new SimpleSpanProcessor(kept), new BatchSpanProcessor(exporter)],
  });
  provider.register();
  instrumentation.setTracerProvider(provider);

  const counter = new Counter(address, grpc.credentials.createInsecure());
  await promisify(counter.next).call(counter, { value: 1 });
  await provider.forceFlush();
  console.log(kept.getFinishedSpans().length); // -> 2
  const [served, called] = kept.getFinishedSpans();
  console.log(served.parentSpanContext.spanId === called.spanContext().spanId); // -> true
  console.log(exported[0].metadata.get("team"), exported[0].request.includes("demo.Counter/Next")); // -> [ 'shop' ] true
  await provider.shutdown();
  server.forceShutdown();
}

void main();
