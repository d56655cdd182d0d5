ARG BASE=python:3
FROM $BASE AS compile
COPY version /version

FROM $BASE AS run
COPY --from=compile /version /app/version

FROM run AS debug
RUN false
