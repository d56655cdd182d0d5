version: "3.4"
x-common: &common
  image: base:1
  environment: &env
    A: "1"
    B: two
  deploy: &deploy
    replicas: 2
services:
  one:
    <<: *common
  two:
    <<: *common
    image: other:${STAGE}
    environment:
      <<: *env
      B: zwei
    deploy:
      <<: *deploy
      x-note: ${NOT_A_VARIABLE:?} is not read
  x-three: ignored
