audience: another stage
